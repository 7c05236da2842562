// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/fallback.h"

#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {

Fallback::Fallback(const State& state, JobPtr job) : state_(state), job_(std::move(job)) {
    if (!job_) return;
    for (const auto& deployment : state.job_deployments(job_->namespace_(), job_->id())) {
        if (!is_held(*deployment) || deployment->job_create_index() != job_->create_index()) continue;
        const auto version = state.job_version(job_->namespace_(), job_->id(), deployment->job_version());
        if (!version || !version->stable()) withheld_.insert(deployment->job_version());
    }
}

bool Fallback::withholds(const model::Job& version) const {
    return withheld_.contains(version.version()) && version.create_index() == job_->create_index();
}

bool Fallback::applies(const model::TaskGroup& group) const {
    return rolls(group) && withholds(*job_);
}

bool Fallback::is_earlier(const model::Job& version) const {
    return version.job_modify_index() < job_->job_modify_index();
}

bool Fallback::is_good(const AllocRecord& record) const {
    return !withholds(*record.job) && !record.alloc.deployment_status().canary() &&
           record.brief.healthy.value_or(record.brief.deployment_id.empty());
}

Fallback::VersionByGroup Fallback::find_good_versions() const {
    if (!has(state_, Feature::VersionFallback)) return {};
    VersionByGroup proven, healthy;
    const auto offer = [&](VersionByGroup& to, const std::string& group, const JobPtr& version) {
        if (!is_earlier(*version) || version->create_index() != job_->create_index() || version->stop() ||
            withholds(*version))
            return;
        if (auto& best = to[group]; !best || best->version() < version->version()) best = version;
    };
    for (const auto& version : state_.job_versions(job_->namespace_(), job_->id()))
        for (const auto& group : version->task_groups())
            if (version->stable() || !rolls(group)) offer(proven, group.name(), version);
    // An allocation keeps its version after the job's history has dropped it.
    for (const auto& record : state_.job_allocs(job_->namespace_(), job_->id()))
        if (const auto* group = model::find_group(*record->job, record->alloc.task_group());
            group && is_good(*record))
            offer(rolls(*group) ? healthy : proven, group->name(), record->job);
    proven.merge(healthy);
    return proven;
}

JobPtr Fallback::good_version(const std::string& group) const {
    if (!good_) good_ = find_good_versions();
    const auto found = good_->find(group);
    return found == good_->end() ? nullptr : found->second;
}

bool Fallback::is_unproven(const std::string& group) const {
    const auto has_current_tasks = [&](const model::Job& version) {
        return model::group_update(version, *job_, group) == model::GroupUpdate::InPlace;
    };
    const auto is_proof = [&](const AllocPtr& record) {
        return record->brief.healthy.value_or(false) && record->alloc.task_group() == group &&
               has_current_tasks(*record->job);
    };
    const auto good = good_version(group);
    return good && !has_current_tasks(*good) &&
           std::ranges::none_of(state_.job_allocs(job_->namespace_(), job_->id()), is_proof);
}

JobPtr Fallback::version_in_use() const {
    for (const auto& group : job_->task_groups())
        if (auto good = applies(group) ? good_version(group.name()) : nullptr) return good;
    return nullptr;
}

PlaceWish Fallback::resolve(PlaceWish wish) const {
    if (!applies(*wish.group)) return wish;
    return downgrade(std::move(wish));
}

PlaceWish Fallback::downgrade(PlaceWish wish) const {
    auto version = good_version(wish.group->name());
    if (const auto& previous = wish.previous; previous && is_earlier(*previous->job))
        if (!version ||
            (is_good(*previous) && previous->job->job_modify_index() > version->job_modify_index()))
            version = previous->job;
    if (const auto* group = version ? model::find_group(*version, wish.group->name()) : nullptr) {
        wish.group = group;
        wish.earlier = std::move(version);
    }
    return wish;
}

std::optional<model::Deployment> inherited_failure(const State& state, const JobPtr& job,
                                                   const std::string& scaled_group) {
    const auto latest = state.latest_deployment(job->namespace_(), job->id());
    if (!latest || latest->status() != model::kDeploymentFailed) return std::nullopt;
    const Fallback fallback(state, job);
    std::set<JobPtr> good;
    for (const auto& group : job->task_groups())
        if (fallback.applies(group)) good.insert(fallback.good_version(group.name()));
    if (std::ranges::none_of(good, [&](const JobPtr& version) {
            return version && model::spec_changed(without_counts(*version), without_counts(*job));
        }))
        return std::nullopt;
    auto inherited = *latest;
    inherited.clear_id();
    inherited.set_job_version(job->version() + 1);
    inherited.set_is_multiregion(false);
    inherited.set_status_description(
        fmt::format("Failed because it only scales version {}, whose deployment failed", job->version()));
    // Rejected canaries must not defer the new count.
    inherited.mutable_task_groups()->erase(scaled_group);
    return inherited;
}

}  // namespace drover::server
