// SPDX-License-Identifier: Apache-2.0
// One period of leadership. Leader duties schedule work and propose commands through it, so that when
// leadership is lost, their timers and queued work are dropped and their proposals are rejected.
#pragma once
#include <array>
#include <atomic>
#include <functional>
#include <memory>

#include "server-lite/leader/alloc_tracer.h"
#include "server-lite/leader/bootstrapper.h"
#include "server-lite/leader/core.h"
#include "server-lite/leader/csi_attacher.h"
#include "server-lite/leader/csi_calls.h"
#include "server-lite/leader/deployment_watcher.h"
#include "server-lite/leader/drainer.h"
#include "server-lite/leader/effects.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/leader/health_monitor.h"
#include "server-lite/leader/heartbeats.h"
#include "server-lite/leader/janitor.h"
#include "server-lite/leader/key_rotator.h"
#include "server-lite/leader/multiregion_watcher.h"
#include "server-lite/leader/periodic_dispatcher.h"
#include "server-lite/leader/plan_applier.h"
#include "server-lite/leader/region_replicator.h"
#include "server-lite/leader/rolling_restart.h"
#include "server-lite/leader/signer.h"
#include "server-lite/leader/upgrade_watcher.h"
#include "server-lite/leader/variable_locks.h"
#include "server-lite/leader/workers.h"

namespace drover::server {

class Term final : public std::enable_shared_from_this<Term> {
 public:
    Term(Core& core, uint64_t number) : core(core), number_(number) {}

    void begin();
    void changed(const Changes& changes);
    void end();
    uint64_t number() const { return number_; }

    // The following methods are thread-safe. Their callbacks keep the duties alive, so they may capture
    // `this`.

    // Runs `work` on the worker pool, unless the term has ended by then.
    void post(std::function<void()> work);
    // Like post(), but after `delay` ns. Returns a non-zero timer ID.
    uint64_t after(int64_t delay, std::function<void()> work);
    void cancel(uint64_t timer) { core.timers.cancel(timer); }
    // Appends `command` to the log only in this term. If the term has ended, `done` receives Cancelled.
    void propose(cmd::Command command, raft::Consensus::Done done);
    void propose_quietly(cmd::Command command, std::string_view what);  // only logs a failure
    // For commands that nothing else would trigger again. One second after a failure, runs `again` on the
    // worker pool, which should rebuild the command from the current state.
    void propose_with_retry(cmd::Command command, std::string_view what, std::function<void()> again);

    Core& core;

    Bootstrapper founder{*this};
    PlanApplier plans{*this};
    Evaluations evaluations{*this};
    Workers workers{*this};
    Heartbeats heartbeats{*this};
    VariableLocks locks{*this};
    KeyRotator keys{*this};
    Signer signer{*this};
    DeploymentWatcher deployments{*this};
    Drainer drainer{*this};
    RollingRestart restarts{*this};
    Janitor janitor{*this};
    PeriodicDispatcher launcher{*this};
    HealthMonitor health{*this};
    RegionReplicator copy{*this};
    MultiregionWatcher regions{*this};
    AllocTracer journeys{*this};
    CsiCalls csi_calls{*this};
    CsiAttacher csi_attacher{*this};
    UpgradeWatcher upgrades{*this};

 private:
    bool has_ended() const;

    const uint64_t number_;
    // State::restored when the term began; fences off proposals after a snapshot restore
    uint64_t restored_ = 0;
    std::atomic<bool> ended_{false};
    const std::array<Duty*, 20> duties_{&founder,  &plans,    &evaluations, &workers,      &heartbeats,
                                        &locks,    &keys,     &signer,      &deployments,  &drainer,
                                        &restarts, &janitor,  &launcher,    &health,       &copy,
                                        &regions,  &journeys, &csi_calls,   &csi_attacher, &upgrades};
};

}  // namespace drover::server
