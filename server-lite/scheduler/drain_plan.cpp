// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/drain_plan.h"

#include "model/status.h"
#include "model/template_errors.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/placement_obstacles.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/serving/drains.h"
#include "server-lite/serving/serving.h"
#include "server-lite/serving/surge.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

struct DrainedGroup {
    JobPtr job;
    const model::TaskGroup* group = nullptr;  // null if the job no longer wants it
    std::vector<AllocPtr> records;
};

std::map<std::string, DrainedGroup> by_group(const State& state, const std::vector<AllocPtr>& records) {
    std::map<std::string, DrainedGroup> groups;
    for (const auto& record : records) {
        auto& one = groups[pair_key(Jobs::key(*record->job), record->alloc.task_group())];
        one.records.push_back(record);
        const auto job = state.job(record->brief.ns, record->brief.job_id);
        if (one.job || !job || job->stop()) continue;
        one.job = version_to_run(state, job);
        one.group = model::find_group(*one.job, record->alloc.task_group());
    }
    return groups;
}

// Returns true while batch work runs on the node, or a service that has left it is stopping or starting.
bool others_are_leaving(const State& state, const model::Node& node) {
    return std::ranges::any_of(state.node_allocs(node.id()), [&](const AllocPtr& record) {
        if (drains_last(*record)) return false;
        if (model::runs_to_completion(record->job->type())) return !record->brief.client_terminal;
        if (has_surged(*record->alloc)) return true;
        if (!record->alloc->desired_transition().migrate()) return false;
        const auto next = state.alloc(record->alloc->next_allocation());
        return !record->brief.client_terminal ||
               (next && next->brief.node_id != node.id() && !next->brief.terminal() && !next->brief.healthy &&
                next->brief.create_time >= node.drain_strategy().started_at());
    });
}

bool has_failing_template(const AllocRecord& record) {
    return std::ranges::any_of(record.alloc->task_states(), [](const auto& task) {
        return task.second.state() != model::kTaskStateDead && !model::failing_templates(task.second).empty();
    });
}

}  // namespace

std::map<AllocPtr, std::string> try_to_move(const State& current, const std::vector<AllocPtr>& records,
                                            int64_t now) {
    State state = current;
    std::map<AllocPtr, std::string> unmovable;
    Seeded seeded(0);
    for (const auto& [key, one] : by_group(current, records)) {
        if (!one.group) continue;
        const auto wish =
            Fallback(current, one.job).resolve({"", one.group, one.records.front(), std::nullopt});
        const State before = state;  // the placer refers to it
        Placer placer(before, wish.earlier ? *wish.earlier : *one.job, seeded, false, now);
        for (const auto& record : one.records) {
            if (has_failing_template(*record)) {
                unmovable[record] = "a template fails, so its replacement cannot start (see drover health)";
                continue;
            }
            placer.stopped(*record);
            model::AllocationMetric metric;
            const auto only_node = one.job->type() == model::kJobTypeSystem ? record->alloc->node_id() : "";
            auto option = placer.select(
                {wish.group, {}, "", only_node, record->alloc->name(), {}, record.get()}, metric);
            if (!option) {
                const bool by_volume = metric.constraint_filtered().contains(kNoVolumes);
                metric.clear_shortages();
                unmovable[record] = by_volume && metric.nodes_exhausted() == 0
                                        ? "its host volume is on this node"
                                        : placement_obstacles(metric);
                continue;
            }
            auto moved = *record->alloc;
            moved.set_node_id(option->node->id());
            *moved.mutable_allocated_resources() = std::move(option->resources);
            *moved.mutable_volumes() = {option->volumes.begin(), option->volumes.end()};
            for (const auto& victim : option->victims) placer.stopped(*victim);
            placer.placed(moved);
            const auto usage = std::make_shared<NodeUsage>(state.usage_of(moved.node_id()));
            add_usage(*usage, moved);
            state.usage.set(moved.node_id(), usage);
        }
    }
    return unmovable;
}

std::vector<AllocPtr> drainable_allocs(const State& state, const std::string& node_id) {
    auto records = state.node_allocs(node_id);
    std::erase_if(records, [](const AllocPtr& record) {
        return record->brief.terminal() || model::runs_to_completion(record->job->type()) ||
               !stays_on_node(*record->alloc) || drains_last(*record) || has_surged(*record->alloc);
    });
    return records;
}

std::map<AllocPtr, std::string> find_unmovable(const State& current, const model::Node& node,
                                               const std::vector<AllocPtr>& records, int64_t now) {
    State state = current;
    if (node_ready(node)) {
        const auto closed = std::make_shared<model::Node>(node);
        closed->set_scheduling_eligibility(std::string(model::kNodeIneligible));
        state.nodes.put(closed);
    }
    return try_to_move(state, records, now);
}

std::vector<AllocPtr> next_to_drain(const State& state, const model::Node& node, int64_t now) {
    const auto remaining = drainable_allocs(state, node.id());
    std::vector<AllocPtr> next, allowed;
    std::set<AllocPtr> single;
    for (auto& [key, one] : by_group(state, remaining)) {
        if (!one.group) {
            next.insert(next.end(), one.records.begin(), one.records.end());
            continue;
        }
        // An allocation that is still marked after the evaluation has found no room, and stops first after
        // all.
        const auto is_marked = [](const AllocPtr& record) { return awaits_surge(*record->alloc); };
        if (std::ranges::any_of(one.records, is_marked) && awaits_scheduling(state, *one.job)) continue;
        StopBudget budget(state, *one.job, *one.group, {StopOperation::Drain, now});
        budget.sort(one.records);
        for (const auto& record : one.records) {
            if (budget.check(*record)) continue;
            (budget.is_free(*record) ? next : allowed).push_back(record);
            budget.take(*record);
            if (one.group->count() == 1) single.insert(record);
        }
    }
    const auto unmovable = find_unmovable(state, node, allowed, now);
    std::ranges::copy_if(allowed, std::back_inserter(next),
                         [&](const AllocPtr& one) { return !unmovable.contains(one); });
    if (!next.empty() || others_are_leaving(state, node)) return next;
    if (single.size() < remaining.size())
        std::erase_if(allowed, [&](const AllocPtr& one) { return single.contains(one); });
    return allowed;
}

bool should_surge(const State& state, const model::Node& node, const AllocPtr& record, int64_t now) {
    const auto one = by_group(state, {record}).begin()->second;
    return has(state, Feature::Surge) && one.group && accepts_surge(*one.group) &&
           accepts_surge(group_of(*record)) && !record->alloc->desired_transition().replace_first() &&
           !record->alloc->deployment_status().canary() && is_serving(state, *record) &&
           find_unmovable(state, node, {record}, now).empty();
}

std::vector<AllocPtr> allocs_to_evacuate(const State& state, const model::Node& node) {
    if (!asks_for_evacuation(node)) return {};
    auto records = drainable_allocs(state, node.id());
    std::erase_if(records, [&](const AllocPtr& record) {
        return !has_evacuated_device(state, *record) && !has_evacuated_address(node, *record);
    });
    for (const auto& record : state.node_allocs(node.id()))
        if (record->job->type() == model::kJobTypeSystem && node_ready(node) &&
            stays_on_node(*record->alloc) && has_evacuated_address(node, *record))
            records.push_back(record);
    return records;
}

std::vector<AllocPtr> next_to_evacuate(const State& state, const model::Node& node, int64_t now) {
    // The state does not have the beginning of an evacuation, so all recent outages use the budget.
    const StopOperation operation{StopOperation::Drain, now, now - kHour};
    std::vector<AllocPtr> next;
    for (auto& [key, one] : by_group(state, allocs_to_evacuate(state, node))) {
        // A replacement that has yet to be placed may need the capacity that seems free.
        if (!one.group || awaits_scheduling(state, *one.job)) continue;
        if (one.job->type() == model::kJobTypeSystem) {  // it has no other replica on this node
            next.insert(next.end(), one.records.begin(), one.records.end());
            continue;
        }
        StopBudget budget(state, *one.job, *one.group, operation);
        budget.sort(one.records);
        for (const auto& record : one.records) {
            if (budget.check(*record)) continue;
            budget.take(*record);
            next.push_back(record);
        }
    }
    const auto unmovable = try_to_move(state, next, now);
    std::erase_if(next, [&](const AllocPtr& record) { return unmovable.contains(record); });
    return next;
}

}  // namespace drover::server
