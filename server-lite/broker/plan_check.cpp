// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/plan_check.h"

#include "model/node_conditions.h"
#include "model/status.h"
#include "model/volumes.h"
#include "server-lite/scheduler/hardware/fit.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"
#include "server-lite/scheduler/quota/quota_headroom.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/kept_capacity.h"

namespace drover::server {
namespace {

struct OnNode {
    std::vector<const model::Allocation*> placed, updated;
    std::vector<AllocPtr> stopped;
    std::vector<model::Allocation> kept;  // capacity that the plan must leave free
};

// Why the node cannot take its part of the plan; empty when it can.
std::string refusal(const State& state, const std::string& node_id, const OnNode& part) {
    if (part.placed.empty() && part.updated.empty()) return {};
    const auto node = state.node(node_id);
    if (!node) return "node does not exist";
    if (is_cut_off(node.get())) return "node is not ready for placements";
    if (part.placed.empty()) return {};
    if (node->status() != model::kNodeStatusReady) return "node is not ready for placements";
    if (!node_ready(*node)) return "node is not eligible";
    if (const char* label = model::closing_condition(*node)) return label;
    NodeUsage held = state.usage_of(node_id), placed;
    for (const auto& kept : part.kept) add_usage(held, kept);
    for (const auto& record : part.stopped)
        if (holds_resources(*record)) subtract_usage(held, *record->alloc);
    for (const auto* alloc : part.placed) {
        // The successor of one that was told to stop before takes over what it holds (see
        // AllocRecord::handed_over).
        if (auto previous = state.alloc(alloc->previous_allocation());
            previous && previous->alloc->node_id() == node_id && model::server_terminal(*previous->alloc) &&
            holds_resources(*previous) && std::ranges::find(part.stopped, previous) == part.stopped.end())
            subtract_usage(held, *previous->alloc);
        add_usage(placed, *alloc);
        for (const auto& [name, given] : alloc->volumes())
            if (const auto volume = state.volumes.get(given.id());
                given.csi_plugin().empty() && (!volume || volume->state() != model::kVolumeReady))
                return fmt::format("volume {} is not ready", given.id());
    }
    return exhausted(*node, held, placed);
}

// Another plan may have used up the quota since this one was made.
std::string quota_refusal(const State& state, const cmd::Plan& plan) {
    const auto job = state.job(plan.namespace_(), plan.job_id());
    if (!job || plan.placements().empty()) return {};
    QuotaHeadroom room(state, *job);
    if (room.name().empty()) return {};
    for (const auto& stop : plan.stops())
        if (const auto record = state.alloc(stop.alloc_id())) room.release(*record);
    for (const auto& alloc : plan.placements()) room.add(alloc);
    const auto lacks = room.lacks({state, *job});
    return lacks.empty() ? "" : lacks.front();
}

// Since the plan was made, another may have reclaimed what a victim had borrowed, or added to a victim's
// gang.
std::string preemption_refusal(const State& state, const cmd::Plan& plan) {
    std::set<std::string_view> unchecked;
    for (const auto& stop : plan.stops())
        if (!stop.preempted_by().empty()) unchecked.insert(stop.alloc_id());
    const auto job = unchecked.empty() ? nullptr : state.job(plan.namespace_(), plan.job_id());
    if (!job) return {};
    const Victims victims(state);
    Guarantees guarantees(state, *job);
    for (const auto& stop : plan.stops()) {
        const auto record = unchecked.contains(stop.alloc_id()) ? state.alloc(stop.alloc_id()) : nullptr;
        if (!record) continue;
        const auto victim = victims.of(record);
        if (guarantees.protects(*victim)) return "a preempted allocation is within its quota's guarantee";
        for (const auto& member : victim->allocs) {
            if (unchecked.erase(member->brief.id) == 0) return "a preempted gang has a new member";
            guarantees.count(*member, -1);
        }
    }
    return {};
}

}  // namespace

bool CheckedPlan::empty() const {
    return accepted.placements().empty() && accepted.updates().empty() && accepted.stops().empty() &&
           !accepted.has_deployment() && accepted.deployment_updates().empty() && accepted.evals().empty() &&
           accepted.followups().empty() && accepted.final_evals().empty() &&
           accepted.disconnected().empty() && accepted.reconnected().empty() &&
           accepted.prefetches().empty() && accepted.prefetches_removed().empty();
}

CheckedPlan check_plan(const State& state, cmd::Plan plan) {
    std::map<std::string, OnNode> parts;
    for (const auto& alloc : plan.placements()) parts[alloc.node_id()].placed.push_back(&alloc);
    for (const auto& alloc : plan.updates()) parts[alloc.node_id()].updated.push_back(&alloc);
    for (const auto& stop : plan.stops())
        if (auto record = state.alloc(stop.alloc_id()))
            parts[record->alloc->node_id()].stopped.push_back(record);
    if (const auto job = plan.placements().empty() ? nullptr : state.job(plan.namespace_(), plan.job_id()))
        for (const auto& kept : kept_capacity(state, *job))
            parts[kept.on_node.node_id()].kept.push_back(kept.on_node);

    CheckedPlan checked;
    std::set<std::string> refused;
    auto over_quota = quota_refusal(state, plan);
    if (over_quota.empty()) over_quota = preemption_refusal(state, plan);
    checked.over_quota = !over_quota.empty();
    for (const auto& [node_id, part] : parts) {
        auto reason = part.placed.empty() || over_quota.empty() ? refusal(state, node_id, part) : over_quota;
        if (reason.empty()) continue;
        refused.insert(node_id);
        checked.refused.emplace_back(node_id, std::move(reason));
    }
    if (refused.empty()) {
        checked.accepted = std::move(plan);
        return checked;
    }
    if (plan.all_at_once()) {
        cmd::Plan none;
        none.set_eval_id(plan.eval_id());
        none.set_namespace_(plan.namespace_());
        none.set_job_id(plan.job_id());
        checked.accepted = std::move(none);
        return checked;
    }
    // A refused node keeps what it has: neither new allocations nor the stops that were to make room for
    // them. But what has its successor on another node is stopped, or both would run.
    auto drop = [&](auto* list, auto node_of) {
        const auto is_refused = [&](const auto& one) { return refused.contains(node_of(one)); };
        list->erase(std::remove_if(list->begin(), list->end(), is_refused), list->end());
    };
    drop(plan.mutable_placements(), [](const model::Allocation& a) { return a.node_id(); });
    drop(plan.mutable_updates(), [](const model::Allocation& a) { return a.node_id(); });
    std::set<std::string> succeeded;
    for (const auto& alloc : plan.placements()) succeeded.insert(alloc.previous_allocation());
    drop(plan.mutable_stops(), [&](const cmd::AllocStop& stop) {
        auto record = state.alloc(stop.alloc_id());
        return record && !succeeded.contains(stop.alloc_id()) ? record->alloc->node_id() : std::string();
    });
    plan.clear_final_evals();
    checked.accepted = std::move(plan);
    return checked;
}

}  // namespace drover::server
