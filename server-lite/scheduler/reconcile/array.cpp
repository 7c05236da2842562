// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/array.h"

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

void detail::limit_arrays(Work& work, Reconciled& wanted) {
    std::map<std::string_view, int64_t> free;  // slots, by group
    for (const auto& group : work.job->task_groups())
        if (group.has_max_concurrent()) free[group.name()] = group.max_concurrent();
    if (free.empty()) return;
    // An index occupies a slot until its tasks have ended. Its next allocation waits for that, and inherits
    // the slot.
    std::set<std::string, std::less<>> occupying;
    const auto occupy = [&](std::string_view group, std::string_view name) {
        const auto slots = free.find(group);
        if (slots == free.end() || occupying.contains(name)) return true;
        return slots->second-- > 0;
    };
    std::set<AllocPtr> leaving;
    for (const auto& stop : wanted.stop) leaving.insert(stop.alloc);
    work.state.allocs.each_in(Allocs::ByJob, Jobs::key(*work.job), [&](const AllocPtr& record) {
        const auto& brief = record->brief;
        if (brief.client_terminal) return;
        if (is_cut_off(work.state.node(brief.node_id).get()) &&
            (brief.server_terminal || leaving.contains(record) || !record->alloc->next_allocation().empty()))
            return;
        occupy(record->alloc.task_group(), brief.name);
        // The slot of one that returns after it was given up may have been filled meanwhile.
        if (!brief.server_terminal || record->alloc->alloc_states().empty()) occupying.emplace(brief.name);
    });

    for (auto& wish : std::exchange(wanted.place, {})) {
        if (occupy(wish.group->name(), wish.name)) {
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
