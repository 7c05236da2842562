// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/array.h"

#include "model/status.h"

namespace drover::server {

int64_t held_by_array_limit(const State& state, const model::Job& job, const model::TaskGroup& group) {
    const auto summary = group.has_max_concurrent() ? state.summary(job.namespace_(), job.id()) : nullptr;
    if (!summary || !summary->summary().contains(group.name())) return 0;
    const auto& counts = summary->summary().at(group.name());
    const int64_t free = std::max<int64_t>(0, group.max_concurrent() - counts.starting() - counts.running());
    return std::max<int64_t>(0, counts.queued() - free);
}

int64_t held_by_array_limit(const State& state, const model::Job& job) {
    int64_t held = 0;
    for (const auto& group : job.task_groups()) held += held_by_array_limit(state, job, group);
    return held;
}

bool is_finished_element(const model::Job& job, const AllocRecord& record) {
    if (record.brief.client_status != model::kAllocClientComplete || record.brief.server_terminal ||
        record.job->job_modify_index() != job.job_modify_index())
        return false;
    const auto* group = model::find_group(job, record.alloc.task_group());
    if (!group || !group->has_max_concurrent()) return false;
    // If the group tolerates disconnects, the allocation may have a duplicate to be reconciled with.
    return group->disconnect().lost_after() == 0;
}

void detail::limit_arrays(Work& work, Reconciled& wanted) {
    std::map<std::string_view, int64_t> free;  // slots, by group
    for (const auto& group : work.job->task_groups())
        if (group.has_max_concurrent()) free[group.name()] = group.max_concurrent();
    if (free.empty()) return;
    const auto occupy = [&](std::string_view group) {
        const auto slots = free.find(group);
        return slots == free.end() || slots->second-- > 0;
    };
    // The replacement of a running allocation takes over its slot: the client starts it when that has ended.
    const auto inherits = [](const PlaceWish& wish) {
        return wish.previous && !wish.previous->brief.client_terminal;
    };
    std::set<AllocPtr> leaving;
    for (const auto& stop : wanted.stop) leaving.insert(stop.alloc);
    for (const auto& wish : wanted.place) {
        if (!inherits(wish)) continue;
        leaving.insert(wish.previous);
        occupy(wish.group->name());
    }
    work.state.allocs.each_in(Allocs::ByJob, Jobs::key(*work.job), [&](const AllocPtr& record) {
        if (record->brief.terminal() || leaving.contains(record)) return;
        const bool replaced = record->brief.client_status == model::kAllocClientUnknown &&
                              !record->alloc->next_allocation().empty();
        if (!replaced) occupy(record->alloc.task_group());
    });

    for (auto& wish : std::exchange(wanted.place, {})) {
        if (inherits(wish) || occupy(wish.group->name())) {
            wanted.place.push_back(std::move(wish));
            continue;
        }
        ++wanted.deferred[wish.group->name()];
        auto& desired = wanted.desired[wish.group->name()];
        desired.set_place(desired.place() - 1);
    }
    for (const auto& [group, count] : wanted.deferred) {
        work.queued[group] += count;
        const auto& spec = *model::find_group(*work.job, group);
        work.notes.push_back(fmt::format(
            "Group {:?} runs at most {} of its {} allocations at once; {} queued behind that limit.", group,
            spec.max_concurrent(), spec.count(), count == 1 ? "1 is" : fmt::format("{} are", count)));
    }
}

}  // namespace drover::server
