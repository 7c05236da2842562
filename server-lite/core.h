// SPDX-License-Identifier: Apache-2.0
// Core: what every server of a cluster has, whether it leads or not: the state, the log, threads and time.
// What only a leader does is leader/: there is a Term as long as this server leads. Owned by Server; the
// endpoints hold a reference. Nothing of it blocks the apply thread.
#pragma once
#include <memory>
#include <mutex>

#include "proto/raft/command.pb.h"
#include "server-lite/auth/token_resolver.h"
#include "server-lite/endpoints/job/driver_configs.h"
#include "server-lite/fsm/fsm.h"
#include "server-lite/log/consensus.h"
#include "server-lite/runtime/runtime.h"
#include "server-lite/runtime/suspend_detector.h"
#include "server-lite/server.h"
#include "server-lite/state/state_store.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::agentconfig {
class Server;
}

namespace drover::server {

class ClientUpdates;
class KeyExchange;
class Keyring;
class IdentityProviders;
class Term;
class TraceSender;
namespace gossip {
class Gossip;
}

struct Core final : private raft::Leadership {
    explicit Core(ServerOptions options);
    ~Core() override;
    // With a log of open_log(*this), which tests may have put into another one; null: opens it.
    Status start(std::unique_ptr<raft::Consensus> opened = nullptr);
    void stop();

    // The one door to the log. Stamps the time. `done` and `term` as of Consensus::propose, but for the
    // index, which is that of the state.
    void propose(cmd::Command command, raft::Consensus::Done done, uint64_t term = 0);

    // Null unless this server leads. It may be over the next moment: what is begun in it then comes to
    // nothing.
    std::shared_ptr<Term> term() const;
    bool leader() const { return term() != nullptr; }
    static Error not_leading();  // for who needs the term and finds none

    // A pending evaluation of a job.
    model::Evaluation new_eval(const model::Job& job, std::string_view trigger) const;
    // Those that a change of a node calls for: one per job with live allocations there, and per system job
    // that wants it.
    std::vector<model::Evaluation> node_evals(const State& state, const model::Node& node,
                                              std::string_view trigger) const;

    std::string rpc_address() const;    // what clients are told
    std::string bound_address() const;  // empty: in-process only. Clients may call before it is known
    void set_bound_address(std::string address);

    const ServerOptions options;
    const agentconfig::Server& config;  // of these options
    const std::string& region;
    const std::string authoritative_region;              // whose policies hold here; mostly this one
    const std::shared_ptr<const ports::ClusterTls> tls;  // for whoever calls other servers
    Runtime& runtime;
    const unsigned scheduler_threads;
    StateStore store;
    Fsm fsm{store, [this](size_t count, const auto& part) { run_in_parallel(pool, count, part); }};
    mutable TokenResolver resolver;  // who may do what; remembers them
    DriverConfigs driver_configs{options};
    SuspendDetector awake{runtime};
    ServerMetrics measures{runtime};

 private:
    const std::unique_ptr<TimerQueue> timers_;
    const std::unique_ptr<WorkPool> pool_, reads_, workers_;

 public:
    TimerQueue& timers;
    WorkPool& pool;     // what is to be written, and the leader's own work
    WorkPool& reads;    // questions: however many there are, nothing else waits for them
    WorkPool& workers;  // the scheduler's
    std::unique_ptr<raft::Consensus> log;
    std::unique_ptr<ClientUpdates> client_updates;
    std::unique_ptr<Keyring> keyring;
    std::unique_ptr<KeyExchange> key_exchange;   // null: there are no other servers to share keys with
    const std::unique_ptr<IdentityProviders> providers;  // of logins
    const std::unique_ptr<TraceSender> traces;   // null: none are wanted
    std::atomic<ports::ClusterPort*> cluster =
        nullptr;  // all servers of all regions; null before the door opens
    std::atomic<const gossip::Gossip*> gossip = nullptr;  // null before it begins, and where there is none

 private:
    void begin(uint64_t term) override;
    void end() override;
    void stay_awake();

    mutable std::mutex mutex_;  // of the two below
    std::string bound_address_;
    std::shared_ptr<Term> term_;
    bool stopped_ = false;
};

}  // namespace drover::server
