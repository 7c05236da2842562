// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/avoided_nodes.h"

#include "model/endings.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/runs/run_slots.h"
#include "server-lite/scheduler/hardware/amounts.h"
#include "server-lite/scheduler/place/node_fit.h"

namespace drover::server {
namespace {

// An allocation that has run for longer shows that its node works, however it ends.
constexpr int64_t kQuickFailureNs = 5 * kMinute;
constexpr int64_t kSuspectDelayFirstNs = 30 * kSecond;  // each further failed trial quadruples it
constexpr int kCountedFailuresMax = 10;
constexpr int64_t kSpareNodes = 16;

using Attempts = std::vector<const AllocRecord*>;  // newest first

bool failed_by_itself(const AllocBrief& brief) {
    return brief.end_cause == model::END_FAILED && !model::is_interruption(brief.stop_reason);
}

bool runs_or_succeeded(const AllocRecord* record) {
    return !record->brief.terminal() || record->brief.end_cause == model::END_SUCCEEDED;
}

struct RunTime {
    int64_t start = 0, end = 0;  // no start if no task has started
    bool is_long() const { return start != 0 && end - start >= kQuickFailureNs; }
};

RunTime run_time_of(const AllocRecord& record, int64_t now) {
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    RunTime out{.end = record.brief.client_terminal ? task_finish_time(alloc) : now};
    // Each restart of a task moves its start, and the node's clock may be wrong.
    for (const auto& [name, task] : alloc.task_states())
        if (task.started_at() != 0) {
            const int64_t start = task.restarts() > 0 ? alloc.create_time() : task.started_at();
            out.start = std::max(alloc.create_time(),
                                 std::min({start, out.start != 0 ? out.start : start, alloc.modify_time()}));
        }
    return out;
}

// The quick failures of the allocations that were placed after the last one that worked.
struct Streak {
    int failures = 0;
    int placements = 0;  // allocations that were placed together count once
    int64_t failed_at = 0;
    bool has_worked = false;

    // Where the group has worked before, the first few failures are taken for its own.
    int unexplained() const { return has_worked ? failures - kFailuresToBlame + 1 : failures; }
};

Streak streak_of(const Attempts& attempts, int64_t now) {
    Streak out;
    std::vector<uint64_t> failed;  // create indexes
    for (const auto* record : attempts) {
        const auto& brief = record->brief;
        const bool succeeded = brief.end_cause == model::END_SUCCEEDED;
        const auto time = succeeded ? RunTime() : run_time_of(*record, now);
        if (succeeded || time.is_long()) {
            std::erase(failed, brief.create_index);
            out.has_worked = true;
            break;
        }
        if (!failed_by_itself(brief)) continue;
        failed.push_back(brief.create_index);
        out.failed_at = std::max(out.failed_at, time.end);
        // Read on only among those that were placed together, one of which may have worked.
        if (std::ssize(failed) > kCountedFailuresMax && failed.back() != failed.front()) break;
    }
    out.failures = std::min(static_cast<int>(failed.size()), kCountedFailuresMax);
    out.placements = static_cast<int>(std::ranges::unique(failed).begin() - failed.begin());
    return out;
}

// Successes on a node's other GPUs must not hide one on which every attempt fails.
Streak worst_streak(const Attempts& attempts, int64_t now) {
    const auto failures =
        std::ranges::count_if(attempts, [](const auto* record) { return failed_by_itself(record->brief); });
    if (failures == 0) return {};
    Streak worst = streak_of(attempts, now);
    if (!worst.has_worked || failures < kFailuresToBlame) return worst;
    std::map<std::string, Attempts> by_device;
    for (const auto* record : attempts) {
        const auto alloc = record->alloc.without(kAllocMetrics | kAllocTasks);
        for (const auto& [name, task] : alloc.allocated_resources().tasks())
            for (const auto& given : task.devices())
                for (const auto& id : given.device_ids()) by_device[id].push_back(record);
        if (by_device.empty()) break;  // the group uses none
    }
    for (const auto& [id, on_device] : by_device) {
        auto streak = streak_of(on_device, now);
        streak.has_worked = true;  // on the node
        if (streak.failures > worst.failures) worst = streak;
    }
    return worst;
}

SuspectNode as_suspect(NodePtr node, const Attempts& attempts, const Streak& streak, int64_t delay_max,
                       int64_t now) {
    // Neighbouring indexes may share a bad parameter, so failing together proves less than failing in turn.
    const int trials = std::min(streak.unexplained(), streak.placements);
    const int64_t delay = std::min(delay_max, kSuspectDelayFirstNs << (2 * (trials - 1)));
    SuspectNode out{std::move(node), streak.failures, streak.failed_at + delay};
    for (const auto* record : attempts) {
        if (record->brief.terminal()) continue;
        const auto time = run_time_of(*record, now);
        if (time.is_long()) continue;
        out.occupied = true;
        out.closed_until =
            std::max(out.closed_until, time.start == 0 ? INT64_MAX : time.start + kQuickFailureNs);
    }
    return out;
}

GroupSuspects suspects_of_group(const State& state, const model::Job& job, const model::TaskGroup& group,
                                std::map<std::string_view, Attempts>& by_node, int64_t now) {
    GroupSuspects out;
    std::map<std::string_view, Streak> streaks;
    for (auto& [id, attempts] : by_node) {
        if (!state.node(id)) continue;
        std::ranges::stable_sort(attempts, std::greater(),
                                 [](const auto* record) { return record->brief.create_index; });
        if (const auto streak = worst_streak(attempts, now); streak.unexplained() > 0)
            streaks[id] = streak;
        else  // even if that node is drained or down for now
            out.works_elsewhere |= std::ranges::any_of(attempts, runs_or_succeeded);
    }
    const int64_t delay_max = out.works_elsewhere ? kProvenAvoidanceMaxNs : kAvoidanceMaxNs;
    for (const auto& [id, streak] : streaks)
        out.nodes.emplace(id, as_suspect(state.node(id), by_node.at(id), streak, delay_max, now));
    // A group that has failed on two nodes and works nowhere probably fails everywhere, and should end soon.
    out.throttled =
        out.works_elsewhere || (out.nodes.size() == 1 && OtherNodes(state, job, group, out).suffice());
    return out;
}

bool is_of_current_version(const AllocRecord& record, const model::Job& job) {
    return record.job->version() == job.version() && record.job->create_index() == job.create_index();
}

}  // namespace

bool has_failed_attempt(const State& state, const model::Job& job) {
    bool found = false;
    if (job.type() == model::kJobTypeBatch)
        state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
            found = failed_by_itself(record->brief) && is_of_current_version(*record, job);
            return !found;
        });
    return found;
}

std::map<std::string, GroupSuspects, std::less<>> find_suspects(const State& state, const model::Job& job,
                                                                int64_t now) {
    std::map<std::string_view, std::map<std::string_view, Attempts>> attempts;  // by group and node
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        if (job.type() == model::kJobTypeBatch && is_of_current_version(*record, job))
            attempts[record->alloc.task_group()][record->brief.node_id].push_back(record.get());
    });
    std::map<std::string, GroupSuspects, std::less<>> out;
    for (const auto& group : job.task_groups()) {
        if (!group.gang().empty() || is_bound_by_volumes(group)) continue;
        if (auto found = suspects_of_group(state, job, group, attempts[group.name()], now);
            !found.nodes.empty())
            out.emplace(group.name(), std::move(found));
    }
    return out;
}

std::string describe_avoidance(const model::Evaluation& failed) {
    std::string out;  // the least, because the groups have no order
    for (const auto& [group, metric] : failed.failed_tg_allocs())
        for (const auto& shortage : metric.shortages())
            if (model::shortage_kind(shortage) == model::ShortageKind::OtherNode &&
                shortage.found_size() > 0 && (out.empty() || shortage.found(0) < out))
                out = shortage.found(0);
    return out;
}

bool is_bound_by_volumes(const model::TaskGroup& group) {
    return std::any_of(group.volumes().begin(), group.volumes().end(),
                       [](const auto& entry) { return entry.second.sticky() || entry.second.per_alloc(); });
}

OtherNodes::OtherNodes(const State& state, const model::Job& job, const model::TaskGroup& group,
                       const GroupSuspects& suspects)
    : wanted_(group.gang().empty() ? 1 : group.count()) {
    const auto cache = node_cache_of(state);
    GroupView view(state, job, group, *cache);
    const auto need = Amounts::needed_by(group);
    const bool one_per_node =
        view.distinct_hosts_job || view.distinct_hosts_group || !view.static_ports.empty();
    const NodeUsage idle;
    for (const auto& entry : cache->entries) {
        const auto& node = *entry.node;
        const bool is_open = node_ready(node) && !suspects.nodes.contains(entry.id);
        if (!is_open || !in_pool(job, node) || !in_datacenters(job, node) ||
            !view.feasibility.reason(node).empty())
            continue;
        CandidateNode empty{entry.node,           entry.available, entry.allocs_max, entry.kind,
                            entry.hardware.get(), &idle,           entry.has_gpus};
        empty.conditions = entry.conditions.get();
        if (check_fit(view, empty, idle).misfit) continue;
        const auto free = Amounts::free_on(node, idle);
        int64_t slots = 1;
        while (!one_per_node && slots < wanted_ && free.covers(need, slots + 1)) ++slots;
        slots_.emplace_back(node.id(), slots);
        if (std::ssize(slots_) >= wanted_ + kSpareNodes) break;
    }
}

bool OtherNodes::suffice(const std::set<std::string_view>& excluded) const {
    int64_t found = 0;
    for (const auto& [id, slots] : slots_)
        if (!excluded.contains(id)) found += slots;
    return found >= wanted_;
}

}  // namespace drover::server
