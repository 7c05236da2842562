// SPDX-License-Identifier: Apache-2.0
// Core: creates, connects and stops the components of one server. Only Server, the simulation and tests use
// it; each component receives just the references that it needs.
#pragma once
#include <memory>
#include <mutex>

#include "server-lite/auth/token_resolver.h"
#include "server-lite/fsm/fsm.h"
#include "server-lite/leader/duty.h"
#include "server-lite/membership/members.h"
#include "server-lite/replica/replica.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/runtime/suspend_detector.h"
#include "server-lite/telemetry/server_metrics.h"
#include "server-lite/timed_state_machine.h"
#include "server-lite/workers/worker_pool.h"

namespace drover::server {

class IdentityProviders;
class KeyExchange;
class Keyring;
class Leader;
class LocalCaCopy;
class TraceSender;
class UpgradeWatcher;

class Core final : private raft::Leadership {
 public:
    explicit Core(ServerOptions options);
    ~Core() override;

    enum class KeySharing { Off, On };  // whether root keys are exchanged with other servers
    // Starts the log `opened`, which must apply to `fsm`. If it is null, opens a log without peers.
    Status start(std::unique_ptr<raft::Consensus> opened = nullptr, KeySharing sharing = KeySharing::Off);
    // Registers the endpoints and returns their router. Call once, after start().
    RpcRouter& start_rpc(RpcRouter::RegionLookup region_lookup);
    void stop_rpc();  // fails all waiting calls, so that a listener can shut down
    void stop();

    // Returns null unless this server is the leader. The term can end at any moment.
    std::shared_ptr<Leader> term() const;
    bool leader() const { return term() != nullptr; }
    DutyRef<Leader> leader_ref() const {
        return [this] { return term(); };
    }

    const ServerOptions options;
    Runtime& runtime = *options.runtime;
    StateStore store{options.memory};
    Fsm fsm{store, [this](size_t count, const auto& part) { run_in_parallel(pool, count, part); },
            options.memory};
    SuspendDetector awake{runtime};
    ServerMetrics metrics{runtime};
    TimedStateMachine timed_fsm{fsm, runtime, metrics};

 private:
    const std::unique_ptr<TimerQueue> timers_;
    const std::unique_ptr<WorkPool> pool_, reads_, scheduler_threads_;

 public:
    WorkPool& pool = *pool_;
    WorkPool& reads = *reads_;  // separate from `pool`, so that user queries cannot delay writes
    Replica replica;
    WorkerPool workers;
    Membership membership{replica};
    std::unique_ptr<raft::Consensus> log;
    std::unique_ptr<Keyring> keyring;
    std::unique_ptr<KeyExchange> key_exchange;  // null with KeySharing::Off

 private:
    void begin(uint64_t term) override;
    void end() override;
    void begin_duties(uint64_t term, bool elected);  // `elected` is false if a restore restarts the duties
    void end_duties();
    void stay_awake();
    Status check_command(const cmd::Command& command) const;

    const DutyRef<UpgradeWatcher> upgrades_;
    TokenResolver resolver_;
    const std::unique_ptr<IdentityProviders> providers_;
    const std::unique_ptr<TraceSender> traces_;  // null if tracing is disabled
    std::unique_ptr<LocalCaCopy> ca_copy_;
    std::unique_ptr<RpcRouter> router_;
    std::atomic<ports::ClusterPort*> cluster_ = nullptr;  // publishes router_ to duties that start earlier

    mutable std::mutex mutex_;  // guards the members below
    std::shared_ptr<Leader> term_;
    bool stopped_ = false;
};

}  // namespace drover::server
