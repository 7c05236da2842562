// SPDX-License-Identifier: Apache-2.0
// Term: the time during which this server leads, and all that it does in it. Made by Core when leadership
// begins. When it is lost in the middle of anything, nothing is: work and timers of the term are dropped,
// what it still proposes does not get into the log, and the next leader's duties begin from the state.
//
// A new duty is a class in this folder, a member here, and a row in duties_.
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

    // ---- what duties act through; any thread. Captures of `this` are safe: the term outlives what it runs.

    // On the server's pool, unless the term is over by then.
    void post(std::function<void()> work);
    // The same, `delay` ns from now. The id is never 0.
    uint64_t after(int64_t delay, std::function<void()> work);
    void cancel(uint64_t timer) { core.timers.cancel(timer); }
    // Gets into the log in this term or not at all. When the term is over `done` is told Cancelled: whoever
    // leads next looks at the state anew.
    void propose(cmd::Command command, raft::Consensus::Done done);
    void propose_quietly(cmd::Command command, std::string_view what);  // a failure is logged
    // For what nothing else would write again. A second after a failure `again` runs on the pool: it looks
    // anew at what is to be written.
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
    bool over() const;

    const uint64_t number_;
    uint64_t restored_ = 0;  // State.restored, of the state that the duties know
    std::atomic<bool> over_{false};
    const std::array<Duty*, 20> duties_{&founder,  &plans,    &evaluations, &workers,      &heartbeats,
                                        &locks,    &keys,     &signer,      &deployments,  &drainer,
                                        &restarts, &janitor,  &launcher,    &health,       &copy,
                                        &regions,  &journeys, &csi_calls,   &csi_attacher, &upgrades};
};

}  // namespace drover::server
