// SPDX-License-Identifier: Apache-2.0
// Owns the leader's duties for one term, and passes each its dependencies. To add a duty, declare a member
// here and list it in duties_. In a cluster that is on hold (rpc/hold.h), most duties begin only at the
// release.
#pragma once
#include <algorithm>
#include <array>

#include "server-lite/leader/alloc_tracer.h"
#include "server-lite/leader/bootstrapper.h"
#include "server-lite/leader/ca_manager.h"
#include "server-lite/leader/csi_attacher.h"
#include "server-lite/leader/csi_calls.h"
#include "server-lite/leader/deployment_watcher.h"
#include "server-lite/leader/drain_starter.h"
#include "server-lite/leader/drainer.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/leader/federation_watcher.h"
#include "server-lite/leader/health_monitor.h"
#include "server-lite/leader/heartbeats.h"
#include "server-lite/leader/janitor.h"
#include "server-lite/leader/key_rotator.h"
#include "server-lite/leader/machine_manager.h"
#include "server-lite/leader/multiregion_watcher.h"
#include "server-lite/leader/periodic_dispatcher.h"
#include "server-lite/leader/plan_applier.h"
#include "server-lite/leader/prefetch_watcher.h"
#include "server-lite/leader/region_replicator.h"
#include "server-lite/leader/remote_workers.h"
#include "server-lite/leader/restore_watcher.h"
#include "server-lite/leader/rolling_restart.h"
#include "server-lite/leader/signer.h"
#include "server-lite/leader/upgrade_watcher.h"
#include "server-lite/leader/variable_locks.h"

namespace drover::server {

class Leader final : public Term {
 public:
    struct Dependencies {
        Keyring& keyring;
        KeyExchange* key_exchange;
        const Membership& membership;
        SuspendDetector& awake;
        ServerMetrics& metrics;
        TraceSender* traces;
        WorkPool& scheduler_pool;
        const std::atomic<ports::ClusterPort*>& cluster;
        bool elected;  // false if this Leader replaces another of the same term, after a restore
    };

    Leader(Replica& replica, uint64_t number, const Dependencies& deps)
        : Term(replica, number, deps.awake), deps_(deps) {}

    bool clock_in_doubt() const override { return health.clock_in_doubt(); }

    // begin(), changed() and end() run on the thread that applies log entries.
    void begin() {
        const auto state = replica().store.snapshot();
        on_hold_ = state->on_hold();
        // The restore replaces this Leader by a new one, whose duties then begin.
        rolled_back_ = replica().confirm_rollback();
        if (rolled_back_) return restores.reconcile();
        for (auto* duty : duties_)
            if (!is_held(duty)) duty->begin(*state);
    }
    void changed(const Changes& changes) {
        if (rolled_back_) return;
        const auto effects = effects_of(changes, replica().store.snapshot());
        for (auto* duty : duties_) {
            if (!is_held(duty))
                duty->changed(effects);
            else if (!effects.state->on_hold())
                duty->begin(*effects.state);
        }
        on_hold_ = effects.state->on_hold();
    }
    void end() {
        mark_ended();
        for (auto* duty : duties_) duty->end();
    }

 private:
    bool is_held(const Duty* duty) const {
        if (!on_hold_) return false;
        const std::array<const Duty*, 5> essential{&bootstrapper, &health, &locks, &restarts, &upgrades};
        return std::ranges::find(essential, duty) == essential.end();
    }

    bool on_hold_ = false, rolled_back_ = false;
    const Dependencies deps_;  // must be initialized before the duties

 public:
    Bootstrapper bootstrapper{*this};
    PlanApplier plans{*this, deps_.metrics};
    Evaluations evaluations{*this};
    HealthMonitor health{*this, deps_.membership};
    Heartbeats heartbeats{*this, deps_.awake, health, deps_.elected};
    EvalRunner runner{*this, deps_.metrics, evaluations, plans, heartbeats};
    RemoteWorkers workers{*this, evaluations.broker, runner, deps_.scheduler_pool};
    VariableLocks locks{*this, deps_.awake};
    KeyRotator keys{*this, deps_.keyring, deps_.key_exchange};
    Signer signer{*this, deps_.keyring, keys};
    CaManager ca{*this, deps_.keyring, keys};
    DeploymentWatcher deployments{*this, deps_.awake};
    PrefetchWatcher prefetches{*this};
    Drainer drainer{*this, deps_.awake};
    DrainStarter drain_starter{*this};
    RollingRestart restarts{*this};
    Janitor janitor{*this};
    RestoreWatcher restores{*this, deps_.elected};
    PeriodicDispatcher periodic{*this};
    RegionReplicator replicator{*this, deps_.cluster};
    MultiregionWatcher multiregion{*this, deps_.cluster};
    AllocTracer tracer{*this, deps_.metrics, deps_.traces};
    CsiCalls csi_calls{*this};
    CsiAttacher csi_attacher{*this, csi_calls};
    UpgradeWatcher upgrades{*this, deps_.membership, health};
    MachineManager machines{*this, deps_.membership, health, upgrades};
    FederationWatcher federation{*this, deps_.membership, deps_.cluster};

 private:
    const std::array<Duty*, 26> duties_{
        &bootstrapper, &plans,       &evaluations, &workers,    &heartbeats,   &locks,    &keys,
        &signer,       &deployments, &drainer,     &restarts,   &janitor,      &periodic, &health,
        &replicator,   &multiregion, &tracer,      &csi_calls,  &csi_attacher, &upgrades, &ca,
        &prefetches,   &restores,    &machines,    &federation, &drain_starter};
};

// Given a function that returns the current Leader, builds a function that returns that Leader's member
// `duty`.
template <class T>
DutyRef<T> duty_of(DutyRef<Leader> current_leader, T Leader::*duty) {
    return [current_leader = std::move(current_leader), duty] {
        const auto leader = current_leader();
        return leader ? std::shared_ptr<T>(leader, &(*leader.*duty)) : nullptr;
    };
}

}  // namespace drover::server
