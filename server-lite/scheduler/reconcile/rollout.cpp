// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/rollout.h"

#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/serving/canaries.h"
#include "server-lite/serving/device_faults.h"

namespace drover::server {
namespace {

// Whether `job` is the stable version that auto_revert restored when `latest` failed.
bool is_auto_revert(const State& state, const model::Job& job, const model::Deployment& latest) {
    const auto& groups = latest.task_groups();
    if (latest.status() != model::kDeploymentFailed || latest.job_version() + 1 != job.version() ||
        std::none_of(groups.begin(), groups.end(),
                     [](const auto& group) { return group.second.auto_revert(); }))
        return false;
    return std::ranges::any_of(state.job_versions(job.namespace_(), job.id()), [&](const JobPtr& version) {
        return version->stable() && !model::spec_changed(*version, job);
    });
}

model::DeploymentState new_part(const model::TaskGroup& group, int64_t total, int64_t canaries) {
    model::DeploymentState part;
    part.set_auto_revert(group.update().auto_revert());
    part.set_auto_promote(group.update().auto_promote());
    part.set_progress_deadline(group.update().progress_deadline());
    part.set_desired_total(total);
    part.set_desired_canaries(canaries);
    return part;
}

}  // namespace

bool is_of_version(const model::Deployment& deployment, const model::Job& job) {
    return deployment.job_create_index() == job.create_index() && deployment.job_version() == job.version();
}

bool is_held(const model::Deployment& deployment) {
    const auto& status = deployment.status();
    return status == model::kDeploymentFailed || status == model::kDeploymentPaused ||
           status == model::kDeploymentPending || status == model::kDeploymentInitializing;
}

bool rolls(const model::TaskGroup& group) {
    return group.has_update() && group.update().max_parallel() > 0;
}

Rollout::Rollout(const State& state, const model::Evaluation& eval, JobPtr job, const DeploymentPtr& latest,
                 Seeded& seeded)
    : eval_(eval), job_(std::move(job)), seeded_(seeded) {
    if (!latest) return;
    const bool stopped = !job_ || job_->stop();
    auto_revert_ = !stopped && is_auto_revert(state, *job_, *latest);
    if (!stopped && is_of_version(*latest, *job_))
        deployment_ = latest;
    else if (model::deployment_active(latest->status()))
        end(*latest, model::kDeploymentCancelled,
            stopped ? "Cancelled because job is stopped" : "Cancelled due to newer version of job");
}

void Rollout::end(const model::Deployment& deployment, std::string_view status,
                  std::string_view description) {
    auto& update = out_.updates.emplace_back();
    update.set_deployment_id(deployment.id());
    update.set_status(std::string(status));
    update.set_description(std::string(description));
}

bool Rollout::active() const {
    return deployment_ && model::deployment_active(deployment_->status());
}

bool Rollout::failed() const {
    return deployment_ && deployment_->status() == model::kDeploymentFailed;
}

bool Rollout::succeeded() const {
    return deployment_ && deployment_->status() == model::kDeploymentSuccessful;
}

bool Rollout::held() const {
    return deployment_ && is_held(*deployment_);
}

bool Rollout::awaits_turn() const {
    return deployment_ && deployment_->status() == model::kDeploymentPending;
}

const model::DeploymentState* Rollout::part_of(const std::string& group) const {
    if (!deployment_ || deployment_->status() == model::kDeploymentSuccessful) return nullptr;
    const auto found = deployment_->task_groups().find(group);
    return found == deployment_->task_groups().end() ? nullptr : &found->second;
}

bool Rollout::judges(const model::Allocation& alloc) const {
    if (!deployment_ || alloc.deployment_id() != deployment_->id() || alloc.deployment_status().healthy())
        return false;
    if (lost_its_device(alloc)) return false;
    // No verdict follows if its client stopped it, or if it failed just as it joined the deployment.
    const auto* group = model::find_group(*job_, alloc.task_group());
    const bool gets_verdict = alloc.deployment_status().has_healthy() ||
                              alloc.end_cause() == model::END_NONE ||
                              (group && group->update().health_check() == "manual");
    return gets_verdict && (failed() || (active() && !alloc.desired_transition().reschedule()));
}

bool Rollout::tries(const model::Allocation& alloc) const {
    return active() && alloc.deployment_id() == deployment_->id();
}

int64_t Rollout::canaries(const model::TaskGroup& group, bool replaces) const {
    if (const auto* part = part_of(group.name()))
        return awaits_promotion(*part) ? part->desired_canaries() : 0;
    return !deployment_ && !auto_revert_ && !job_->stable() && replaces && rolls(group)
               ? group.update().canary()
               : 0;
}

int64_t Rollout::previous_count(const model::TaskGroup& group, const AllocSet& allocs) const {
    int64_t count = 0;
    for (const auto& [id, record] : allocs) {
        if (record->brief.server_terminal || record->alloc->deployment_status().canary() ||
            record->job->create_index() != job_->create_index())
            continue;
        if (const auto* previous = model::find_group(*record->job, group.name()))
            count = std::max(count, previous->count());
    }
    return count;
}

bool Rollout::promoted(const std::string& group) const {
    const auto* part = part_of(group);
    return part && part->promoted();
}

bool Rollout::placed_as_canary(const AllocRecord& record) const {
    const auto* part = part_of(record.alloc->task_group());
    return part && std::ranges::count(part->placed_canaries(), record.brief.id) > 0;
}

bool Rollout::all_allocs_unhealthy(const model::TaskGroup& group) const {
    const auto* part = part_of(group.name());
    return part && !held() && part->unhealthy_allocs() > 0 && part->healthy_allocs() == 0;
}

bool Rollout::admits(const model::TaskGroup& group, const StopBudget& budget, const AllocRecord& record) {
    // A deployment in several regions cannot be resumed, so nothing would take the next step.
    if (!rolls(group) ||
        (succeeded() && deployment_->is_multiregion() && job_->type() == model::kJobTypeSystem))
        return true;
    if (!held() && !budget.check(record)) return true;
    defer(group);
    return false;
}

bool Rollout::done(const model::TaskGroup& group, const AllocSet& kept) const {
    const auto* part = part_of(group.name());
    if (!part) return true;
    if (awaits_promotion(*part)) return false;
    // Not by the deployment's own count: it has those too that were healthy and then moved or were lost.
    return std::ranges::all_of(kept, [&](const auto& one) {
        return one.second->brief.deployment_id != deployment_->id() ||
               one.second->brief.healthy.value_or(false);
    });
}

void Rollout::want(const model::TaskGroup& group, int64_t total, uint64_t updated, const AllocSet& allocs,
                   int64_t canaries) {
    // Allocations that a successful deployment has missed need another to be updated in steps.
    const bool resumes = succeeded() && !deployment_->is_multiregion() && waiting_.contains(group.name());
    if ((deployment_ && !resumes) || !rolls(group) || total == 0) return;
    const bool placed_before = std::any_of(allocs.begin(), allocs.end(), [&](const auto& alloc) {
        const model::Job& job = *alloc.second->job;
        return job.job_modify_index() == job_->job_modify_index() &&
               job.create_index() == job_->create_index();
    });
    if (placed_before && updated == 0 && !waiting_.contains(group.name()))
        return;  // something is only repaired
    if (!out_.begun) {
        auto& begun = out_.begun.emplace();
        begun.set_id(seeded_.uuid());
        begun.set_namespace_(job_->namespace_());
        begun.set_job_id(job_->id());
        begun.set_job_version(job_->version());
        begun.set_job_modify_index(job_->modify_index());
        begun.set_job_spec_modify_index(job_->job_modify_index());
        begun.set_job_create_index(job_->create_index());
        begun.set_is_multiregion(job_->multiregion().regions_size() > 1);
        begun.set_status(
            std::string(begun.is_multiregion() ? model::kDeploymentPending : model::kDeploymentRunning));
        begun.set_eval_priority(eval_.priority());
    }
    (*out_.begun->mutable_task_groups())[group.name()] = new_part(group, total, canaries);
}

void Rollout::include(const model::TaskGroup& group, int64_t total, int64_t canaries) {
    if (rolls(group) && total > 0) included_[group.name()] = new_part(group, total, canaries);
}

DeploymentPlan Rollout::finish(bool complete) {
    if (active()) {
        out_.id = deployment_->id();
        if (complete && !deployment_->is_multiregion())
            end(*deployment_, model::kDeploymentSuccessful, "Deployment completed successfully");
        else if (complete && deployment_->status() == model::kDeploymentRunning)
            end(*deployment_, model::kDeploymentBlocked,
                "Deployment is complete but waiting for peer region");
    } else if (out_.begun) {
        out_.id = out_.begun->id();
        out_.begun->mutable_task_groups()->insert(included_.begin(), included_.end());
        out_.begun->set_status_description(out_.begun->is_multiregion() ? "Deployment is pending peer region"
                                                                        : running_description(*out_.begun));
    }
    return std::move(out_);
}

}  // namespace drover::server
