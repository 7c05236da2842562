// SPDX-License-Identifier: Apache-2.0
// Applies deployment status changes and promotions. StateWriter maintains their allocation counts.
#include "base/error_reason.h"
#include "base/strings.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/key_order.h"
#include "server-lite/serving/canaries.h"

namespace drover::server {
namespace {

// Restarts the progress deadline, so that time spent waiting for an operator does not count.
void restart_progress_deadline(const StateWriter& w, model::DeploymentState& group) {
    if (group.require_progress_by() > 0) group.set_require_progress_by(w.time() + group.progress_deadline());
}

}  // namespace

void deployment_status(StateWriter& w, const cmd::DeploymentStatusUpdate& update) {
    auto found = w.state().deployment(update.deployment_id());
    if (!found || !model::deployment_active(found->status())) return;
    auto deployment = *found;
    deployment.set_status(update.status());
    deployment.set_status_description(update.description());
    if (found->status() == model::kDeploymentPaused && update.status() == model::kDeploymentRunning)
        for (auto& [name, group] : *deployment.mutable_task_groups()) restart_progress_deadline(w, group);
    w.put_deployment(std::move(deployment));
    if (update.status() == model::kDeploymentSuccessful)
        w.set_job_stable(found->namespace_(), found->job_id(), found->job_version());
}

Status deployment_update(StateWriter& w, const cmd::DeploymentUpdate& command) {
    if (command.has_update()) {
        auto found = w.state().deployment(command.update().deployment_id());
        if (!found) return make_error(Code::NotFound, "deployment not found");
        if (!model::deployment_active(found->status()))
            return make_error(Code::FailedPrecondition, "can't update terminal deployment");
    }
    for (const auto& [id, healthy] : in_key_order(command.health()))
        if (const auto found = w.state().alloc(id))
            change_alloc(w, found, [&, healthy = healthy](model::Allocation& alloc) {
                alloc.mutable_deployment_status()->set_healthy(healthy);
                alloc.mutable_deployment_status()->set_timestamp(w.time());
                alloc.mutable_deployment_status()->set_modify_index(w.index());
            });
    if (command.has_update()) deployment_status(w, command.update());
    // The revert fails if the job has changed meanwhile. The rest of the command still applies.
    if (command.has_revert()) static_cast<void>(job_upsert(w, command.revert()).has_value());
    model::DesiredTransition reschedule;
    reschedule.set_reschedule(true);
    for (const auto& id : command.reschedule()) transition(w, id, reschedule);
    if (command.has_eval()) w.put_eval(command.eval());
    return {};
}

Status deployment_promotion(StateWriter& w, const cmd::DeploymentPromotion& command) {
    const auto found = w.state().deployment(command.deployment_id());
    if (!found) return make_error(Code::NotFound, "deployment not found");
    if (!model::deployment_active(found->status()))
        return make_error(Code::FailedPrecondition, "can't promote terminal deployment");
    const auto job = w.state().job(found->namespace_(), found->job_id());
    if (!job || job->create_index() != found->job_create_index() || job->version() != found->job_version())
        return make_error(Code::FailedPrecondition,
                          "can't promote deployment of job version {}: there is a newer one",
                          found->job_version());
    std::set<std::string> selected(command.groups().begin(), command.groups().end());
    for (const auto& name : selected)
        if (!found->task_groups().contains(name))
            return make_error(Code::InvalidArgument, "deployment {:?} has no task group {:?}", found->id(),
                              name);
    std::set<std::string> promoted;
    std::vector<std::string> lacking;
    for (const auto& [name, group] : found->task_groups()) {
        if (!awaits_promotion(group) || (!selected.empty() && !selected.contains(name))) continue;
        promoted.insert(name);
        const int64_t healthy = healthy_canaries(w.state(), *found, name), wanted = group.desired_canaries();
        if (healthy < wanted)
            lacking.push_back(
                fmt::format("Task group {:?} has {}/{} healthy allocations", name, healthy, wanted));
    }
    std::sort(lacking.begin(), lacking.end());
    if (!lacking.empty())
        return make_error(Code::FailedPrecondition, ErrorReason::CanariesUnhealthy, "{}",
                          join(lacking, "; "));

    auto deployment = *found;
    for (const auto& name : promoted) {
        auto& group = deployment.mutable_task_groups()->at(name);
        group.set_promoted(true);
        restart_progress_deadline(w, group);
    }
    if (deployment.status() == model::kDeploymentRunning)
        deployment.set_status_description(running_description(deployment));
    w.put_deployment(std::move(deployment));
    // Clear the canary flag of the promoted allocations, so that their services get the regular tags. Stopped
    // canaries keep the flag, so that they are not replaced.
    for (const auto& record : w.state().job_allocs(found->namespace_(), found->job_id())) {
        const auto& alloc = *record->alloc;
        if (alloc.deployment_id() != found->id() || !alloc.deployment_status().canary() ||
            !promoted.contains(alloc.task_group()) || model::server_terminal(alloc))
            continue;
        change_alloc(w, record, [&](model::Allocation& changed) {
            changed.mutable_deployment_status()->set_canary(false);
            changed.mutable_deployment_status()->set_modify_index(w.index());
            changed.set_alloc_modify_index(w.index());
        });
    }
    if (command.has_eval()) w.put_eval(command.eval());
    return {};
}

}  // namespace drover::server
