// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/alloc_merger.h"

#include "base/clock.h"
#include "base/strings.h"
#include "model/endings.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/serving/serving.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"
#include "server-lite/state/pending_eval.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

// Returns why an allocation that the snapshot wants is stopped. The end of a gang is no user's change to
// undo.
model::StopReason reason_after_restore(const model::Allocation& seen) {
    for (const auto kept : {model::STOP_GANG_FAILED, model::STOP_GANG_TIMED_OUT, model::STOP_GANG_COMPLETED,
                            model::STOP_INDEX_FINISHED})
        if (seen.stop_reason() == kept) return kept;
    return seen.next_allocation().empty() ? model::STOP_ENDED_SINCE_SNAPSHOT
                                          : model::STOP_REPLACED_SINCE_SNAPSHOT;
}

// Returns true if the allocation still counts for its job: it runs, or it is finished batch work.
bool counts_for_job(const model::Job& job, const model::Allocation& alloc) {
    return !model::terminal(alloc) || (model::runs_to_completion(job.type()) && ended_by_itself(alloc));
}

// Returns true if an allocation of a version that the snapshot lacks keeps serving until a deployment
// replaces it.
bool rolls_back_in_steps(const State& state, const model::Job& job, const model::Job& runs,
                         const model::Allocation& seen) {
    const auto* group = model::find_group(job, seen.task_group());
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    return !model::runs_to_completion(job.type()) && !model::terminal(seen) &&
           runs.create_index() == job.create_index() && runs.job_modify_index() > job.job_modify_index() &&
           group && group->update().max_parallel() > 0 && group->gang().empty() &&
           (!deployment ||
            (deployment->status() == model::kDeploymentSuccessful && !deployment->is_multiregion()));
}

// Returns true if the allocation is stopped, and its client may still be stopping the tasks.
bool may_be_stopping(const model::Job& runs, const model::Allocation& seen) {
    const auto* group = model::find_group(runs, seen.task_group());
    const bool stops_itself = seen.client_status() == model::kAllocClientLost && group &&
                              group->disconnect().stop_on_client_after() > 0;
    return model::server_terminal(seen) && (!model::client_terminal(seen) || stops_itself);
}

// Returns true if the allocation is stopping. Its replacement must wait for it, and it may yet succeed.
// A gang that is stopping at its time limit must not start again either.
bool is_handing_over(const State& state, const model::Job& job, const model::Job& runs,
                     const model::Allocation& seen) {
    const bool timed_out =
        seen.stop_reason() == model::STOP_GANG_TIMED_OUT && has(state, Feature::VoidDeadlines);
    return may_be_stopping(runs, seen) && (model::is_interruption(seen.stop_reason()) || timed_out) &&
           runs.job_modify_index() == job.job_modify_index();
}

// Returns true if batch work was given up with its node, had in fact succeeded, and has no replacement yet.
bool lost_but_finished(const AllocRecord& record, const model::Allocation& seen) {
    return record.brief.client_status == model::kAllocClientLost && record.alloc->next_allocation().empty() &&
           seen.client_status() == model::kAllocClientComplete && counts_for_job(*record.job, seen);
}

// Returns true if `seen` runs an index again that has succeeded in the restored version. The restore undoes
// the edit or retry that started it. A gang's member may be needed by the others.
bool repeats_success(const State& state, const AllocRecord& earlier, const model::Job& version,
                     const model::Allocation& seen) {
    const auto* group = model::find_group(version, seen.task_group());
    return has(state, Feature::RestoredPoststop) && version.type() == model::kJobTypeBatch && group &&
           group->gang().empty() && !model::terminal(seen) &&
           earlier.job->job_modify_index() == version.job_modify_index() &&
           earlier.brief.end_cause == model::END_SUCCEEDED;
}

}  // namespace

void AllocMerger::merge(const model::Node& node, model::HeldAllocation held, const JobPtr& runs) {
    const auto& seen = held.alloc();
    if (const auto known = w_.state().alloc(seen.id()); known && source_ == Source::Node)
        accept_node_fault(w_.state(), *known, *held.mutable_alloc());
    else if (source_ == Source::Node || !has(w_.state(), Feature::NodeFaults))
        held.mutable_alloc()->clear_node_fault();
    if (!has(w_.state(), Feature::Serving)) held.mutable_alloc()->clear_serving();
    if (const auto known = w_.state().alloc(seen.id());
        known && source_ == Source::Node && seen.has_serving())
        *held.mutable_alloc()->mutable_serving() =
            next_serving(w_.state(), *known, seen.serving(), w_.time());
    if (seen.node_id() != node.id() || seen.create_index() == 0) return;
    if (const auto record = w_.state().alloc(seen.id())) {
        if (record->brief.node_id == node.id()) update(record, seen);
        return;
    }
    // An adopted allocation gives its node access to the job's secrets. So a node is believed only about jobs
    // of its pool, and only soon after the servers have lost their own records.
    if (source_ == Source::Node && !node.restore().awaited() &&
        w_.time() > w_.state().last_restore->adopt_until())
        return;
    const auto job = w_.state().job(seen.namespace_(), seen.job_id());
    if (!job) return note_periodic_run(node, seen);
    if (in_pool(*job, node) && keeps_claims(seen)) claim_volumes(w_, seen);
    if (job->stop() || !in_pool(*job, node) || seen.deployment_status().canary()) return;
    if (const auto version = adoptable_version(held))
        adopt(node, seen, version);
    else if (runs && (rolls_back_in_steps(w_.state(), *job, *runs, seen) ||
                      is_handing_over(w_.state(), *job, *runs, seen)))
        adopt(node, seen, runs);
    else
        end_predecessors(*job, seen);
}

void AllocMerger::update(const AllocPtr& record, const model::Allocation& seen) {
    if (lost_but_finished(*record, seen))
        return change_alloc(w_, record, [&](model::Allocation& alloc) {
            alloc.set_desired_status(std::string(model::kAllocDesiredRun));
            alloc.clear_desired_description();
            alloc.clear_stop_reason();
            alloc.set_client_status(seen.client_status());
            alloc.set_client_description(seen.client_description());
            alloc.set_end_cause(seen.end_cause());
            *alloc.mutable_task_states() = seen.task_states();
            copy_serving(seen, alloc);
        });
    if (record->brief.client_terminal) return;
    // A node's regular updates can overtake its inventory.
    if (source_ == Source::Servers || model::client_terminal(seen) ||
        model::awaits_missing_node(*record->alloc))
        change_alloc(w_, record, [&](model::Allocation& alloc) {
            keep_changes_in_flight(alloc, seen);
            alloc.set_client_status(seen.client_status());
            alloc.set_client_description(seen.client_description());
            alloc.set_end_cause(seen.end_cause());
            alloc.set_node_fault(seen.node_fault());
            *alloc.mutable_task_states() = seen.task_states();
            copy_serving(seen, alloc);
            if (source_ == Source::Servers) *alloc.mutable_alloc_states() = seen.alloc_states();
            if (seen.deployment_id() != alloc.deployment_id() || !seen.deployment_status().has_healthy())
                return;
            alloc.mutable_deployment_status()->set_healthy(seen.deployment_status().healthy());
            alloc.mutable_deployment_status()->set_timestamp(seen.deployment_status().timestamp());
        });
    if (!counts_for_job(*record->job, seen)) stop(w_.state().alloc(seen.id()), reason_after_restore(seen));
}

bool AllocMerger::keeps_claims(const model::Allocation& seen) const {
    return seen.create_index() < w_.state().restored;
}

void AllocMerger::keep_changes_in_flight(model::Allocation& alloc, const model::Allocation& seen) const {
    // As when a node reconnects, the evaluation for `lost_after` no longer applies.
    if (alloc.client_status() == model::kAllocClientUnknown &&
        seen.client_status() != model::kAllocClientUnknown)
        alloc.clear_followup_eval_id();
    if (source_ == Source::Servers && seen.desired_transition().has_template_restart_time())
        alloc.mutable_desired_transition()->set_template_restart_time(
            seen.desired_transition().template_restart_time());
}

void AllocMerger::mark_collected(const AllocPtr& record) {
    stop(record, model::STOP_REPLACED_SINCE_SNAPSHOT, model::kAllocClientComplete);
}

JobPtr AllocMerger::adoptable_version(const model::HeldAllocation& held) const {
    const auto& seen = held.alloc();
    // The snapshot lacks the allocation's CSI claims, and only the servers' previous state has them.
    if (source_ == Source::Node && !model::terminal(seen))
        for (const auto& [name, volume] : seen.volumes())
            if (!volume.csi_plugin().empty()) return nullptr;
    for (const auto& version : w_.state().job_versions(seen.namespace_(), seen.job_id()))
        if (version->job_modify_index() == held.job_modify_index() &&
            version->job_modify_index() < w_.state().restored &&
            version->submit_time() == held.job_submit_time() &&
            model::find_group(*version, seen.task_group()) && counts_for_job(*version, seen))
            return version;
    return nullptr;
}

void AllocMerger::adopt(const model::Node& node, const model::Allocation& seen, const JobPtr& version) {
    const auto& state = w_.state();
    const uint64_t created = std::min(seen.create_index(), state.restored - 1);
    const bool stopping = may_be_stopping(*version, seen) && source_ == Source::Servers;
    std::vector<std::string> no_slot;  // its replacement takes the place
    auto& slot = stopping && !seen.next_allocation().empty() ? no_slot : slot_of(*version, seen);
    for (const auto& id : slot) {
        // The newer allocation keeps the place, unless it is repeating finished work.
        const auto rival = state.alloc(id);
        const bool repeats = seen.client_status() == model::kAllocClientComplete &&
                             !rival->brief.terminal() &&
                             rival->job->job_modify_index() == version->job_modify_index();
        if (rival->brief.create_index >= created && !repeats) return;
        if (repeats_success(state, *rival, *version, seen)) return;
    }
    for (const auto& id : std::exchange(slot, {})) {
        stop(state.alloc(id), model::STOP_REPLACED_SINCE_SNAPSHOT);
        change_alloc(w_, state.alloc(id),
                     [&](model::Allocation& old) { old.set_next_allocation(seen.id()); });
    }
    slot.push_back(seen.id());

    auto alloc = seen;
    alloc.clear_job();
    alloc.clear_handover();
    alloc.clear_previous_disk();
    alloc.clear_followup_eval_id();
    // Without this reason, a gang that has failed for good would look as if it were recovering.
    const bool ended_its_gang = source_ == Source::Servers && seen.stop_reason() == model::STOP_GANG_FAILED &&
                                has(state, Feature::NodeFaults);
    if (!stopping && !ended_its_gang) {
        alloc.clear_next_allocation();
        alloc.clear_desired_description();
        alloc.clear_stop_reason();
        alloc.set_desired_status(std::string(model::kAllocDesiredRun));
    }
    if (source_ == Source::Node) {  // these would let the node read other allocations and their disks
        alloc.clear_previous_allocation();
        alloc.clear_preempted_allocations();
        alloc.clear_awaited_allocations();
    }
    if (const auto deployment = state.latest_deployment(seen.namespace_(), seen.job_id());
        !deployment || deployment->id() != seen.deployment_id() ||
        !model::deployment_active(deployment->status()))
        alloc.clear_deployment_id();
    for (const auto& [name, given] : seen.volumes()) {
        const auto volume = state.volumes.get(given.id());
        if (given.csi_plugin().empty() ? volume && volume->node_id() != node.id() : model::terminal(seen))
            alloc.mutable_volumes()->erase(name);
    }
    // Allocations are garbage-collected with their evaluation.
    alloc.set_eval_id(evaluate(*state.job(seen.namespace_(), seen.job_id())));
    alloc.set_create_index(created);
    alloc.set_modify_index(w_.index());
    alloc.set_alloc_modify_index(w_.index());
    alloc.set_modify_time(w_.time());
    if (!stopping || seen.next_allocation().empty()) claim_volumes(w_, alloc);
    w_.put_alloc(alloc, version);
}

// The node stops `seen`. Its predecessors must be replaced now, even if their own nodes never report.
void AllocMerger::end_predecessors(const model::Job& job, const model::Allocation& seen) {
    const bool has_claim = keeps_claims(seen) && std::ranges::any_of(seen.volumes(), [](const auto& volume) {
                               return volume.second.sticky();
                           });
    const bool may_have_finished = model::runs_to_completion(job.type());
    if (may_have_finished && !has_claim) return;
    // A successor that has not started may be waiting for its predecessor's poststop tasks.
    const bool may_be_waiting =
        has(w_.state(), Feature::RestoredPoststop) && seen.client_status() == model::kAllocClientPending;
    for (const auto& id : slot_of(job, seen)) {
        const auto record = w_.state().alloc(id);
        const auto node = w_.state().node(record->brief.node_id);
        const bool missing =
            node && node->restore().awaited() && node->id() != seen.node_id() && !may_be_waiting;
        if (record->brief.create_index >= seen.create_index()) continue;
        // The client of a complete allocation would skip its poststop tasks.
        if (!may_have_finished && (missing || record->brief.client_terminal))
            stop(record, model::STOP_REPLACED_SINCE_SNAPSHOT,
                 has(w_.state(), Feature::RestoredPoststop) ? model::kAllocClientLost
                                                            : model::kAllocClientComplete);
        else if (has_claim && !record->brief.terminal() && record->brief.node_id != seen.node_id())
            stop(record, model::STOP_REPLACED_SINCE_SNAPSHOT);  // it writes to an abandoned volume
    }
}

void AllocMerger::note_periodic_run(const model::Node& node, const model::Allocation& seen) {
    constexpr std::string_view kInfix = "/periodic-";
    const std::string_view id = seen.job_id();
    const size_t infix = id.rfind(kInfix);
    if (infix == std::string_view::npos || !ended_by_itself(seen)) return;
    const auto parent = w_.state().job(seen.namespace_(), id.substr(0, infix));
    if (!parent || !in_pool(*parent, node)) return;
    const auto last = w_.state().periodic_launches.get(Jobs::key(*parent));
    const int64_t second = parse_int(id.substr(infix + kInfix.size())).value_or(0);
    if (!last || second <= last->at() / kSecond || second > w_.time() / kSecond) return;
    const auto launch = std::make_shared<cmd::PeriodicLaunch>(*last);
    launch->set_at(second * kSecond);
    w_.put<PeriodicLaunches>(launch);
}

void AllocMerger::stop(const AllocPtr& record, model::StopReason reason, std::string_view client_status) {
    change_alloc(w_, record, [&](model::Allocation& alloc) {
        if (!client_status.empty() && !model::client_terminal(alloc)) {
            alloc.set_client_status(std::string(client_status));
            alloc.clear_client_description();
            for (auto& [name, task] : *alloc.mutable_task_states())
                task.set_state(std::string(model::kTaskStateDead));
        }
        if (!model::server_terminal(alloc)) request_stop(alloc, *record->job, reason);
    });
}

void AllocMerger::request_stop(model::Allocation& alloc, const model::Job& /*job*/,
                               model::StopReason reason) {
    mark_stopped(w_, alloc, reason);
}

std::vector<std::string>& AllocMerger::slot_of(const model::Job& job, const model::Allocation& alloc) {
    const auto place = [&](const model::Allocation& of) {
        return model::runs_on_every_node(job.type()) ? pair_key(of.name(), of.node_id()) : of.name();
    };
    const auto [slots, fresh] = slots_.try_emplace(Jobs::key(job));
    if (fresh)
        for (const auto& record : w_.state().job_allocs(job.namespace_(), job.id()))
            if (record->alloc->next_allocation().empty() && !record->alloc->deployment_status().canary())
                slots->second[place(*record->alloc)].emplace_back(record->brief.id);
    return slots->second[place(alloc)];
}

std::string AllocMerger::evaluate(const model::Job& job) {
    auto id = derived_eval_id("restore", job, w_.index());
    if (!w_.state().eval(id)) w_.put_eval(pending_eval(job, kTriggerRestore, id));
    return id;
}

void AllocMerger::evaluate_if_active(const model::Job& job) {
    const bool ended = job.status() == model::kJobStatusDead && job.modify_index() < w_.state().restored &&
                       (job.stop() || model::runs_to_completion(job.type()));
    if (!ended && !model::is_periodic(job) && !model::is_parameterized(job)) evaluate(job);
}

}  // namespace drover::server
