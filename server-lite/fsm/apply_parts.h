// SPDX-License-Identifier: Apache-2.0
// The command handlers and their shared helpers. apply.cpp dispatches to them, and handles job commands
// itself.
#pragma once
#include "base/result.h"
#include "proto/raft/command.pb.h"
#include "server-lite/fsm/command_rules.h"
#include "server-lite/fsm/state_writer.h"

namespace drover::server {

// apply.cpp
// `retry` creates a version even if nothing has changed, and leaves the earlier run's progress to the caller.
Status job_upsert(StateWriter& w, cmd::JobUpsert command, bool retry = false);
void transition(StateWriter& w, const std::string& alloc_id, const model::DesiredTransition& wanted);

// apply_allocs.cpp
void mark_stopped(StateWriter& w, model::Allocation& alloc, model::StopReason reason);
// Sets the client status on a disconnect, loss or reconnect, and records it in the allocation's history.
void change_client_status(StateWriter& w, model::Allocation& alloc, std::string_view status);
Status apply_plan(StateWriter& w, cmd::Plan& plan);
Status alloc_transition(StateWriter& w, const cmd::AllocTransition& command);
Status client_update(StateWriter& w, cmd::AllocClientUpdate& command);

// apply_volumes.cpp
Status volume_change(StateWriter& w, const cmd::VolumeChange& change);
// claims a new allocation's sticky volumes
void claim_volumes(StateWriter& w, const model::Allocation& alloc);
// Adds or renews the claim of the allocation's replica. `used_at` is a log index.
void put_claim(StateWriter& w, model::HostVolume volume, const model::Allocation& alloc, uint64_t used_at);
// Gives restored jobs the volumes that they used last, even if those allocations have been collected.
void carry_over_claims(StateWriter& w, const State& previous);
// Notifies the node of the deleted volumes that a finished allocation was still using.
void release_volumes(StateWriter& w, const AllocRecord& finished);
// Removes the volumes of a node that is about to be removed, if it sets gc_volumes_on_node_gc.
void collect_node_volumes(StateWriter& w, const std::string& node_id);
// Makes a restored state agree with a node's volumes. Adds those created after index `since`, and has the
// node create those that it lacks.
void merge_volumes(StateWriter& w, const model::NodeInventory& inventory, uint64_t since);

// dependencies.cpp
// Returns an ID in UUID format that is the same on every server.
std::string derived_eval_id(std::string_view purpose, const model::Job& job, uint64_t index);

// apply_csi.cpp
Status csi_change(StateWriter& w, const cmd::CSIChange& change);

// apply_hold.cpp
// Gives deployments and drains their full time again, after a period in which they could not progress.
void restart_deadlines(StateWriter& w);
Status hold_release(StateWriter& w, const cmd::HoldRelease& command);
Status node_return(StateWriter& w, const std::string& node_id);

// apply_launches.cpp
Status job_launch(StateWriter& w, cmd::JobLaunch& launch);
Status periodic_begins(StateWriter& w, const cmd::PeriodicLaunch& launch);
// Restarts a periodic job's schedule from the current time, unless the same schedule is already active. Call
// it before `job` replaces `existing`, which is null for a new job.
void keep_schedule(StateWriter& w, const model::Job* existing, const model::Job& job);

// apply_prefetches.cpp
void plan_prefetches(StateWriter& w, const cmd::Plan& plan);
Status prefetch_update(StateWriter& w, const cmd::PrefetchUpdate& update);

// restore_runs.cpp
// Keeps the results and run records of the state before a restore, which continues the snapshot's history.
void carry_over_runs(StateWriter& w, const State& previous);

// apply_runs.cpp
// Records the run of a job that is about to be purged, unless it has ended.
void record_purged_run(StateWriter& w, const model::Job& job);
Status run_control(StateWriter& w, const cmd::RunControl& command);
void remove_run_records(StateWriter& w, const std::string& ns);

// apply_scaling.cpp
Status job_scaling(StateWriter& w, const cmd::JobScaling& scaling);

// apply_deployments.cpp
// deployment_status() does nothing if the deployment is terminal.
void deployment_status(StateWriter& w, const cmd::DeploymentStatusUpdate& update);
Status deployment_update(StateWriter& w, const cmd::DeploymentUpdate& command);
Status deployment_promotion(StateWriter& w, const cmd::DeploymentPromotion& command);

// apply_node_pools.cpp
Status node_pool_upsert(StateWriter& w, const model::NodePool& pool);
Status node_pool_remove(StateWriter& w, const std::string& name);
// Creates the pool with default settings, unless it exists.
Status ensure_node_pool(StateWriter& w, const std::string& name);
// Stores the pools of a state that was written at a feature level without stored pools.
void migrate_node_pools(StateWriter& w);

// apply_nodes.cpp
Status node_upsert(StateWriter& w, const cmd::NodeUpsert& command);
Status node_status(StateWriter& w, const cmd::NodeStatus& command);
Status node_drain(StateWriter& w, const cmd::NodeDrain& command);
Status node_eligibility(StateWriter& w, const cmd::NodeEligibility& command);
Status node_remove(StateWriter& w, const cmd::NodeRemove& command);

// apply_services.cpp
Status service_update(StateWriter& w, const cmd::ServiceUpdate& command);

// apply_variables.cpp
Status variable_change(StateWriter& w, const cmd::VariableChange& change);
Status variable_reseal(StateWriter& w, const cmd::VariableReseal& command);
Status root_key_set(StateWriter& w, const cmd::RootKeySet& command);
Status root_key_remove(StateWriter& w, const cmd::RootKeyRemove& command);
Status signing_key_change(StateWriter& w, const cmd::SigningKeyChange& change);

// apply_access.cpp
Status access_change(StateWriter& w, const cmd::AccessChange& change);

// apply_enrollment.cpp
Status enrollment_change(StateWriter& w, const cmd::EnrollmentChange& change);
void remove_enrollment(StateWriter& w, const std::string& machine_id, const std::string& server_id);

// apply_login.cpp
Status login_change(StateWriter& w, const cmd::LoginChange& change);

// apply_namespaces.cpp
Status namespace_change(StateWriter& w, const cmd::NamespaceChange& change);

// Stores a row, and sets its create and modify indexes.
template <class T>
void put_row(StateWriter& w, typename T::Row row) {
    const auto found = w.state().of<T>().get(T::key(row));
    row.set_create_index(found && found->create_index() ? found->create_index() : w.index());
    row.set_modify_index(w.index());
    w.put<T>(std::make_shared<const typename T::Row>(std::move(row)));
}

template <class Evals>
void put_evals(StateWriter& w, const Evals& evals) {
    for (const auto& eval : evals) w.put_eval(eval);
}

// Updates an allocation by calling change(alloc). The metrics and resources are left out of `alloc`, and keep
// their stored values.
template <class Change>
void change_alloc(StateWriter& w, const AllocPtr& found, Change&& change) {
    std::string rest;
    auto alloc = found->alloc.without(kAllocMetrics | kAllocResources, &rest);
    change(alloc);
    alloc.set_modify_index(w.index());
    alloc.set_modify_time(w.time());
    w.put_alloc(alloc, found->job, found->handed_over, rest);
}

}  // namespace drover::server
