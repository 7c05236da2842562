// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/apply.h"

#include "base/clock.h"
#include "base/error_reason.h"
#include "model/dependencies.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/fsm/key_order.h"
#include "server-lite/fsm/ledger.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/request_limits.h"

namespace drover::server {

Status job_upsert(StateWriter& w, cmd::JobUpsert command, bool retry) {
    model::Job job = std::move(*command.mutable_job());
    const std::string ns = job.namespace_(), id = job.id();
    const auto existing = w.state().job(ns, id);
    if (command.enforce_index()) {
        const uint64_t wanted = command.job_modify_index();
        if (wanted == 0 && existing)
            return make_error(Code::FailedPrecondition, ErrorReason::JobIndexConflict,
                              "Enforcing job modify index 0: job already exists");
        if (wanted != 0 && !existing)
            return make_error(Code::FailedPrecondition, ErrorReason::JobIndexConflict,
                              "Enforcing job modify index {}: job does not exist", wanted);
        if (wanted != 0 && existing->job_modify_index() != wanted)
            return make_error(
                Code::FailedPrecondition, ErrorReason::JobIndexConflict,
                "Enforcing job modify index {}: job exists with conflicting job modify index: {}", wanted,
                existing->job_modify_index());
    }
    // Resubmitting a skipped job retries it.
    const bool skipped =
        model::dependencies_status(w.state().summary(ns, id).get()) == model::kDependencyUnsatisfiable;
    if (!existing || skipped || retry || model::spec_changed(*existing, job)) {
        DROVER_TRY(const auto dependencies, initial_dependencies(w.state(), job, w.time()));
        if (command.has_private_environment())
            DROVER_CHECK(variable_change(w, command.private_environment()));
        job.set_run_number(existing ? existing->run_number() : 0);
        if (job.run_number() == 0 && is_run(job) && has(w.state(), Feature::RunNumbers)) {
            job.set_run_number(w.state().last_run_number + 1);
            w.state().last_run_number += run_numbers_taken(job);
        }
        job.set_version(existing ? existing->version() + 1 : 0);
        job.set_create_index(existing ? existing->create_index() : w.index());
        job.set_modify_index(w.index());
        job.set_job_modify_index(w.index());
        job.set_stable(false);
        job.set_submit_time(w.time());
        job.set_status(existing && !existing->stop() ? existing->status()
                                                     : std::string(model::kJobStatusPending));
        job.clear_status_description();
        job.clear_version_tag();
        if (command.has_submission()) {
            auto submission = command.submission();
            submission.set_namespace_(ns);
            submission.set_job_id(id);
            submission.set_version(job.version());
            submission.set_job_modify_index(w.index());
            w.put<Submissions>(std::make_shared<const model::JobSubmission>(std::move(submission)));
        }
        if (command.is_launched()) keep_schedule(w, existing.get(), job);
        w.put_job(std::move(job), command.versions_kept());
        w.put_dependencies({ns, id}, dependencies);
        if (existing && !retry) w.rules().continue_run(w, *existing);
    }
    if (command.hold()) {
        auto controls = w.summary({ns, id})->controls();
        controls.set_held(true);
        w.put_run_controls({ns, id}, std::move(controls));
    }
    if (command.has_eval()) {
        auto eval = command.eval();
        eval.set_job_modify_index(w.state().job(ns, id)->job_modify_index());
        w.put_eval(std::move(eval));
    }
    return {};
}

namespace {

Status job_deregister(StateWriter& w, const cmd::JobDeregister& command) {
    const auto existing = w.state().job(command.namespace_(), command.job_id());
    if (!existing) return make_error(Code::NotFound, "job not found");
    if (!existing->stop()) w.put_stopped_by({command.namespace_(), command.job_id()}, command.stopped_by());
    if (command.purge()) {
        record_purged_run(w, *existing);
        w.remove_job(command.namespace_(), command.job_id());
    } else if (!existing->stop()) {
        auto job = *existing;
        job.set_stop(true);
        job.set_version(existing->version() + 1);
        job.set_modify_index(w.index());
        job.set_job_modify_index(w.index());
        job.set_submit_time(w.time());
        job.set_stable(false);
        job.clear_version_tag();
        w.put_job(std::move(job), 0);
    }
    if (command.no_shutdown_delay()) {
        model::DesiredTransition at_once;
        at_once.set_no_shutdown_delay(true);
        for (const auto& record : w.state().job_allocs(command.namespace_(), command.job_id()))
            if (!model::client_terminal(*record->alloc)) transition(w, record->alloc->id(), at_once);
    }
    if (command.has_eval()) {
        auto eval = command.eval();
        eval.set_job_modify_index(w.index());
        w.put_eval(std::move(eval));
    }
    return {};
}

Status mark_version(StateWriter& w, const cmd::JobVersionMark& mark) {
    const auto& ns = mark.namespace_();
    const auto versions = w.state().job_versions(ns, mark.job_id());
    if (versions.empty()) return make_error(Code::NotFound, "job {:?} not found", mark.job_id());
    const auto& name = mark.has_tag() ? mark.tag().name() : mark.untag();
    const auto tagged = std::ranges::find_if(versions, [&](const JobPtr& job) {
        return job->has_version_tag() && job->version_tag().name() == name;
    });
    if (mark.has_untag() && tagged == versions.end())
        return make_error(Code::NotFound, "job {:?} has no version with the tag {:?}", mark.job_id(), name);
    const auto found = mark.has_untag() ? *tagged : w.state().job_version(ns, mark.job_id(), mark.version());
    if (!found)
        return make_error(Code::NotFound, "job {:?} has no version {}: the newest is {}", mark.job_id(),
                          mark.version(), versions.front()->version());
    if (mark.has_stable()) {
        w.set_job_stable(ns, mark.job_id(), mark.version(), mark.stable());
        return {};
    }
    if (tagged != versions.end() && (*tagged)->version() != found->version())
        return make_error(Code::InvalidArgument,
                          "version {} of job {:?} already has the tag {:?}: unset it first",
                          (*tagged)->version(), mark.job_id(), name);
    auto job = *found;
    job.clear_version_tag();
    if (mark.has_tag()) {
        *job.mutable_version_tag() = mark.tag();
        job.mutable_version_tag()->set_tagged_time(w.time());
    }
    w.put_job_version(std::move(job));
    return {};
}

Status scheduler_config(StateWriter& w, const cmd::SchedulerConfigSet& command) {
    if (command.check() && w.state().config().modify_index() != command.cas_index())
        return make_error(Code::Aborted, "scheduler configuration was changed in the meantime");
    w.put_config(command.config());
    return {};
}

Status autopilot_set(StateWriter& w, const cmd::AutopilotSet& command) {
    const auto& before = w.state().autopilot();
    if (command.check() && before.modify_index() != command.cas_index())
        return make_error(Code::Aborted, "the autopilot configuration was changed in the meantime");
    auto now = std::make_shared<model::AutopilotConfiguration>(command.config());
    now->set_create_index(before.create_index() ? before.create_index() : w.index());
    now->set_modify_index(w.index());
    w.put<Autopilot>(std::move(now));
    return {};
}

Status reap(StateWriter& w, const cmd::Reap& command) {
    // Jobs that were registered again since they were looked at. What a batch job has done is not to be done
    // again, so that they keep their history too.
    std::set<std::string> alive;
    for (const auto& ref : command.jobs()) {
        const auto job = w.state().job(ref.namespace_(), ref.id());
        if (job && job->status() != model::kJobStatusDead) alive.insert(job_key(ref.namespace_(), ref.id()));
    }
    const auto kept = [&](const auto& of) { return alive.contains(job_key(of.namespace_(), of.job_id())); };
    for (const auto& id : command.allocs())
        if (const auto found = w.state().alloc(id); found && !kept(*found->alloc)) w.remove_alloc(id);
    for (const auto& id : command.evals())
        if (const auto found = w.state().eval(id); found && !kept(*found)) w.remove_eval(*found);
    for (const auto& id : command.deployments()) w.remove<Deployments>(id);
    for (const auto& ref : command.jobs())
        if (!alive.contains(job_key(ref.namespace_(), ref.id()))) w.remove_job(ref.namespace_(), ref.id());
    for (const auto& id : command.nodes()) {
        collect_node_volumes(w, id);
        w.remove_node(id);
    }
    return {};
}

// What the event stream calls a command; empty: it is nobody's business.
std::string_view event_type(const cmd::Command& command) {
    using cmd::Command;
    switch (command.kind_case()) {
        case Command::kJobUpsert:
        case Command::kJobScaling:
        case Command::kJobLaunch:
        case Command::kRunControl:
            return "JobRegistered";
        case Command::kJobDeregister:
            return "JobDeregistered";
        case Command::kEvalUpsert:
            return "EvaluationUpdated";
        case Command::kPlan:
            return "PlanResult";
        case Command::kNodeUpsert:
            return "NodeRegistration";
        case Command::kNodeStatus:
        case Command::kRestoreFinish:
            return "NodeStreamEvent";
        case Command::kNodeDrain:
            return "NodeDrain";
        case Command::kNodeEligibility:
            return "NodeEligibility";
        case Command::kNodeRemove:
            return "NodeDeregistration";
        case Command::kNodePoolUpsert:
            return "NodePoolUpserted";
        case Command::kNodePoolRemove:
            return "NodePoolDeleted";
        case Command::kAllocClientUpdate:
        case Command::kNodeInventory:
            return "AllocationUpdated";
        case Command::kAllocTransition:
            return "AllocationUpdateDesiredStatus";
        case Command::kDeploymentUpdate:
            return command.deployment_update().health().empty() ? "DeploymentStatusUpdate"
                                                                : "DeploymentAllocHealth";
        case Command::kDeploymentPromotion:
            return "DeploymentPromotion";
        case Command::kServiceUpdate:
            return "ServiceRegistration";
        case Command::kVariableChange:
            return "VariableUpdated";
        case Command::kCsiChange:
            return command.csi_change().has_put()      ? "CSIVolumeRegistered"
                   : command.csi_change().has_remove() ? "CSIVolumeDeregistered"
                                                       : "CSIVolumeClaim";
        case Command::kEnrollmentChange:
        case Command::kPrefetchUpdate:
        case Command::kUsageRewind:
        case Command::kHoldRelease:
        case Command::kNodeReturn:
        case Command::kVariableReseal:
        case Command::kRootKeySet:
        case Command::kRootKeyRemove:
        case Command::kAccessChange:
        case Command::kSigningKeyChange:
        case Command::kNamespaceChange:
        case Command::kAdmissionPolicyUpsert:
        case Command::kAdmissionPolicyRemove:
        case Command::kLoginChange:
        case Command::kPeriodicBegins:
        case Command::kJobVersionMark:
        case Command::kVolumeChange:
        case Command::kSchedulerConfig:
        case Command::kReap:
        case Command::kClusterId:
        case Command::kFeatureLevel:
        case Command::kAutopilotSet:
        case Command::kRestore:
        case Command::KIND_NOT_SET:
            break;
    }
    return {};
}

// Of a write that came under an id, so that none is done twice: for as long as somebody may still repeat it.
void remember(StateWriter& w, std::string request_id) {
    constexpr int kForgottenAtOnce = 16;
    auto done = std::make_shared<cmd::DoneRequest>();
    done->set_index(w.index());
    done->set_request_id(std::move(request_id));
    done->set_time(w.time());
    w.put<Requests>(std::move(done));
    std::vector<std::string> old;
    const auto& requests = w.state().requests;
    requests.each([&](std::string_view key, const RowPtr<Requests>& each) {
        const bool over = requests.size() > kRequestsMax + old.size() || each->time() < w.time() - kMinute;
        if (over) old.emplace_back(key);
        return over && old.size() < kForgottenAtOnce;
    });
    for (const auto& key : old) w.remove<Requests>(key);
}

Status dispatch(StateWriter& w, cmd::Command& command) {
    using cmd::Command;
    switch (command.kind_case()) {
        case Command::kJobUpsert:
            return job_upsert(w, std::move(*command.mutable_job_upsert()));
        case Command::kJobDeregister:
            return job_deregister(w, command.job_deregister());
        case Command::kEvalUpsert:
            put_evals(w, command.eval_upsert().evals());
            return {};
        case Command::kPlan:
            return apply_plan(w, *command.mutable_plan());
        case Command::kNodeUpsert:
            return node_upsert(w, command.node_upsert());
        case Command::kNodeStatus:
            return node_status(w, command.node_status());
        case Command::kNodeDrain:
            return node_drain(w, command.node_drain());
        case Command::kNodeEligibility:
            return node_eligibility(w, command.node_eligibility());
        case Command::kNodeRemove:
            return node_remove(w, command.node_remove());
        case Command::kUsageRewind:
            rewind_usage(w);
            return {};
        case Command::kHoldRelease:
            return hold_release(w, command.hold_release());
        case Command::kNodeReturn:
            return node_return(w, command.node_return());
        case Command::kEnrollmentChange:
            return enrollment_change(w, command.enrollment_change());
        case Command::kNodePoolUpsert:
            return node_pool_upsert(w, command.node_pool_upsert());
        case Command::kNodePoolRemove:
            return node_pool_remove(w, command.node_pool_remove());
        case Command::kAllocClientUpdate:
            return client_update(w, *command.mutable_alloc_client_update());
        case Command::kPrefetchUpdate:
            return prefetch_update(w, command.prefetch_update());
        case Command::kAllocTransition:
            return alloc_transition(w, command.alloc_transition());
        case Command::kDeploymentUpdate:
            return deployment_update(w, command.deployment_update());
        case Command::kDeploymentPromotion:
            return deployment_promotion(w, command.deployment_promotion());
        case Command::kSchedulerConfig:
            return scheduler_config(w, command.scheduler_config());
        case Command::kReap:
            return reap(w, command.reap());
        case Command::kClusterId:
            w.name_cluster(command.cluster_id());
            return {};
        case Command::kFeatureLevel:
            DROVER_CHECK(w.set_feature_level(command.feature_level()));
            migrate_node_pools(w);
            start_accounting(w);
            legacy::migrate_runs(w);
            return {};
        case Command::kServiceUpdate:
            return service_update(w, command.service_update());
        case Command::kVariableChange:
            return variable_change(w, command.variable_change());
        case Command::kVariableReseal:
            return variable_reseal(w, command.variable_reseal());
        case Command::kRootKeySet:
            return root_key_set(w, command.root_key_set());
        case Command::kRootKeyRemove:
            return root_key_remove(w, command.root_key_remove());
        case Command::kAutopilotSet:
            return autopilot_set(w, command.autopilot_set());
        case Command::kRestore:  // fsm.cpp has put the state here, of which this is the first entry
            migrate_node_pools(w);
            start_accounting(w);
            legacy::migrate_runs(w);
            return {};
        case Command::kNodeInventory:
            return node_inventory(w, command.node_inventory());
        case Command::kRestoreFinish:
            return restore_finish(w, command.restore_finish());
        case Command::kAccessChange:
            return access_change(w, command.access_change());
        case Command::kSigningKeyChange:
            return signing_key_change(w, command.signing_key_change());
        case Command::kNamespaceChange:
            return namespace_change(w, command.namespace_change());
        case Command::kAdmissionPolicyUpsert:
            put_row<AdmissionPolicies>(w, command.admission_policy_upsert());
            return {};
        case Command::kAdmissionPolicyRemove:
            w.remove<AdmissionPolicies>(command.admission_policy_remove());
            return {};
        case Command::kLoginChange:
            return login_change(w, command.login_change());
        case Command::kJobLaunch:
            return job_launch(w, *command.mutable_job_launch());
        case Command::kJobVersionMark:
            return mark_version(w, command.job_version_mark());
        case Command::kVolumeChange:
            return volume_change(w, command.volume_change());
        case Command::kCsiChange:
            return csi_change(w, command.csi_change());
        case Command::kJobScaling:
            return job_scaling(w, command.job_scaling());
        case Command::kPeriodicBegins:
            return periodic_begins(w, command.periodic_begins());
        case Command::kRunControl:
            return run_control(w, command.run_control());
        case Command::KIND_NOT_SET:
            break;
    }
    return make_error(Code::Unimplemented,
                      "this version does not support the log command: use a newer drover");
}

}  // namespace

void transition(StateWriter& w, const std::string& id, const model::DesiredTransition& wanted) {
    const auto found = w.state().alloc(id);
    if (!found) return;
    change_alloc(w, found, [&](model::Allocation& alloc) {
        // The client must learn of these, even if it was told to stop the allocation before.
        const auto& known = alloc.desired_transition();
        if ((wanted.no_shutdown_delay() && !known.no_shutdown_delay()) ||
            (wanted.urgent_stop() && !known.urgent_stop()) || (wanted.force_stop() && !known.force_stop()))
            alloc.set_alloc_modify_index(w.index());
        alloc.mutable_desired_transition()->MergeFrom(wanted);
        if (wanted.force_stop() && found->brief.server_terminal && !found->brief.client_terminal &&
            w.rules().is_given_up(w.state(), alloc))
            change_client_status(w, alloc, model::kAllocClientLost);
    });
}

Status apply_command(State& state, uint64_t index, cmd::Command command, Changes& changes) {
    return apply_in_place(state, index, command, changes);
}

Status apply_in_place(State& state, uint64_t index, cmd::Command& command, Changes& changes) {
    StateWriter writer(state, index, command.time(), changes, event_type(command));
    state.index = index;
    auto request_id = command.request_id();
    if (const auto before = state.done_at(request_id))
        return make_error(Code::AlreadyExists, "log entry {} has already applied this request", *before);
    if (const auto& ns = command.in_namespace(); !ns.empty() && !state.namespaces.get(ns))
        return make_error(Code::InvalidArgument, "nonexistent namespace \"{}\"", ns);
    auto status = dispatch(writer, command);
    if (!status) return status;
    if (command.has_foreign_change()) writer.add_foreign_change(command.foreign_change());
    if (!request_id.empty()) remember(writer, std::move(request_id));
    writer.finish();
    return {};
}

}  // namespace drover::server
