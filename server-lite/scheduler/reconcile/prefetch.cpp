// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/prefetch.h"

#include "base/clock.h"
#include "model/endings.h"
#include "model/image_tasks.h"
#include "model/status.h"
#include "server-lite/scheduler/place/placer.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr int64_t kPrefetchTimeout = 15 * kMinute;  // for groups without a deployment
// Holding one update can displace others. After this many passes, all updates are held.
constexpr int kPrefetchPassesMax = 3;
// In a busy cluster, other jobs may take each node during its pull. The update then proceeds anyway.
constexpr uint32_t kPrefetchMovesMax = 3;

int64_t prefetch_deadline(const model::TaskGroup& group, int64_t now) {
    const auto& update = group.update();
    const bool limited = update.max_parallel() > 0 && update.healthy_deadline() > 0;
    return now + std::min(limited ? update.healthy_deadline() : kPrefetchTimeout, INT64_MAX - now);
}

}  // namespace

PrefetchGate::PrefetchGate(const State& state, const model::Evaluation& eval, int64_t now)
    : state_(state), now_(now) {
    if (!eval.annotate_plan() && has(state, Feature::Prefetch))
        job_ = state.job(eval.namespace_(), eval.job_id());
}

bool PrefetchGate::is_update(const AllocRecord& old, model::StopReason stop_reason) const {
    return job_ && (stop_reason == model::STOP_UPDATING || stop_reason == model::STOP_GANG_RESTARTED) &&
           old.brief.client_status == model::kAllocClientRunning &&
           old.job->job_modify_index() != job_->job_modify_index();
}

RowPtr<Prefetches> PrefetchGate::current_request(const std::string& alloc_id) const {
    const auto request = state_.prefetches.get(alloc_id);
    return request && request->job_modify_index() == job_->job_modify_index() ? request : nullptr;
}

bool PrefetchGate::holds(const PlaceWish& wish) const {
    return wish.stop && is_update(*wish.stop->alloc, wish.stop->reason) &&
           (passes_ >= kPrefetchPassesMax || held_.contains(wish.stop->alloc->brief.id));
}

std::string PrefetchGate::preferred_node(const PlaceWish& wish) const {
    if (const auto planned = first_pass_.find(wish.name); planned != first_pass_.end() && !wish.canary)
        return planned->second.node_id;
    if (!wish.stop || !is_update(*wish.stop->alloc, wish.stop->reason)) return "";
    const auto& old = wish.stop->alloc->brief;
    if (const auto request = current_request(std::string(old.id))) return request->replacement().node_id();
    // Only the running task's node has the values of its templates and secrets.
    const auto node = state_.node(old.node_id);
    const auto needs_values = [&](const model::Task& task) {
        return model::has_runtime_variables(task) &&
               model::has_interpolation(model::prefetch_config(task, *node));
    };
    return node && std::ranges::any_of(wish.group->tasks(), needs_values) ? node->id() : "";
}

bool PrefetchGate::displaces(const PlaceWish& wish, const PlaceOption* option) const {
    if (passes_ == 0 || wish.previous || wish.canary || !wish.group->gang().empty()) return false;
    const auto planned = first_pass_.find(wish.name);
    if (planned == first_pass_.end()) return option != nullptr;
    return option == nullptr || option->node->id() != planned->second.node_id ||
           (!option->victims.empty() && !planned->second.preempts);
}

std::vector<const model::Allocation*> PrefetchGate::updates_of(const cmd::Plan& plan) const {
    // While a new version waits for its dependencies, plans are for an earlier one, with other groups.
    if (!job_ || plan.placements().empty() || plan.job_version() != job_->version()) return {};
    std::set<std::string_view> stopped, recovering_gangs;
    for (const auto& stop : plan.stops())
        if (const auto old = state_.alloc(stop.alloc_id()); old && is_update(*old, stop.reason()))
            stopped.insert(stop.alloc_id());
    if (stopped.empty()) return {};
    const auto gang_of = [&](const model::Allocation& alloc) {
        const auto* group = model::find_group(*job_, alloc.task_group());
        return group ? std::string_view(group->gang()) : std::string_view();
    };
    std::vector<const model::Allocation*> updates;
    for (const auto& alloc : plan.placements()) {
        if (stopped.contains(alloc.previous_allocation()) && !plan.earlier_versions().contains(alloc.id()))
            updates.push_back(&alloc);
        else if (!alloc.previous_allocation().empty() && !gang_of(alloc).empty())
            recovering_gangs.insert(gang_of(alloc));
    }
    // A gang is placed as a whole, and one that has lost a member gains nothing by waiting.
    std::erase_if(updates, [&](const auto* alloc) { return recovering_gangs.contains(gang_of(*alloc)); });
    return updates;
}

bool PrefetchGate::check(const model::Allocation& replacement) {
    const auto& old_id = replacement.previous_allocation();
    const auto current = current_request(old_id);
    if (current) {
        wanted_.insert(old_id);
        const bool ready = current->status() == model::Prefetch::READY;
        const bool moved = current->replacement().node_id() != replacement.node_id();
        if (!ready || !moved || current->moves() >= kPrefetchMovesMax) return ready;
    }
    const auto& group = *model::find_group(*job_, replacement.task_group());
    const auto node = state_.node(replacement.node_id());
    model::Prefetch request;
    for (const auto& task : group.tasks())
        if (!model::prefetch_config(task, *node).fields().empty()) request.add_tasks(task.name());
    if (request.tasks().empty()) return true;
    // Later passes lack the capacity that the held updates will free, so they may choose the wrong node.
    if (passes_ > 0) return false;
    *request.mutable_replacement() = replacement;
    request.mutable_replacement()->clear_metrics();
    request.mutable_replacement()->set_create_time(now_);
    request.set_job_modify_index(job_->job_modify_index());
    request.set_previous_node_id(std::string(state_.alloc(old_id)->brief.node_id));
    request.set_deadline(prefetch_deadline(group, now_));
    request.set_moves(current ? current->moves() + 1 : 0);
    wanted_.insert(old_id);
    requests_.push_back(std::move(request));
    return false;
}

bool PrefetchGate::admit(cmd::Plan& plan) {
    // A multiregion deployment places nothing before its turn.
    if (plan.deployment().status() == model::kDeploymentPending) return true;
    const size_t held_before = held_.size();
    for (const auto* replacement : updates_of(plan)) {
        const auto& old_id = replacement->previous_allocation();
        if (!check(*replacement))
            held_.insert(old_id);
        else if (wanted_.contains(old_id) && state_.alloc(old_id)->brief.node_id != replacement->node_id())
            plan.set_all_at_once(true);  // the leader must not accept the stop and reject the placement
    }
    if (passes_ == 0 && !held_.empty())
        for (const auto& alloc : plan.placements())
            if (!alloc.deployment_status().canary())  // a canary shares its name
                first_pass_[alloc.name()] = {alloc.node_id(), !alloc.preempted_allocations().empty()};
    if (held_.size() > held_before && ++passes_ <= kPrefetchPassesMax) return false;
    for (auto& request : requests_) *plan.add_prefetches() = std::move(request);
    // Failed requests stay until they expire, so that the client can show the error.
    for (const auto& request :
         state_.prefetches.in(Prefetches::ByJob, job_key(plan.namespace_(), plan.job_id())))
        if (request->status() != model::Prefetch::FAILED && !wanted_.contains(Prefetches::key(*request)))
            plan.add_prefetches_removed(Prefetches::key(*request));
    return true;
}

}  // namespace drover::server
