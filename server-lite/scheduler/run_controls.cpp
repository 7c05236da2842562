// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/run_controls.h"

#include "model/gangs.h"
#include "model/interruption.h"
#include "model/status.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace detail {
namespace {

// Returns true if the wish replaces an allocation that was, or is being, preempted or interrupted.
bool requeues(const Work& work, const PlaceWish& wish) {
    if (!wish.previous || wish.previous->job->version() != work.job->version()) return false;
    const auto& alloc = *wish.previous->alloc;
    if (alloc.client_status() == model::kAllocClientFailed) return model::ended_by_interruption(alloc);
    return alloc.desired_status() == model::kAllocDesiredEvict || alloc.desired_transition().migrate() ||
           alloc.client_status() == model::kAllocClientLost || ended_since_snapshot(alloc) ||
           alloc.desired_description() == why::kLost ||  // its client reports it as complete when it returns

           (!model::client_terminal(alloc) && is_cut_off(work.state.node(alloc.node_id()).get()));
}

void uncount_placement(Reconciled& wanted, const PlaceWish& wish) {
    auto& desired = wanted.desired[wish.group->name()];
    if (desired.place() > 0) desired.set_place(desired.place() - 1);
}

}  // namespace

void drop_requeues(const Work& work, Reconciled& wanted) {
    std::erase_if(wanted.place, [&](const PlaceWish& wish) {
        if (model::allows_requeue(*wish.group) || model::recovers_together(*work.job, wish.group->name()) ||
            !requeues(work, wish))
            return false;
        uncount_placement(wanted, wish);
        return true;
    });
}

void hold_placements(Work& work, Reconciled& wanted) {
    const auto summary = work.state.summary(work.job->namespace_(), work.job->id());
    if (!summary || !summary->has_controls()) return;
    const auto& controls = summary->controls();
    std::erase_if(wanted.place, [&](const PlaceWish& wish) {
        // A running allocation is still updated. A gang's members are placed together or not at all.
        if (wish.stop && !wish.stop->alloc->brief.terminal() && wish.group->gang().empty()) return false;
        const auto indexes = controls.groups().find(wish.group->name());
        if (!controls.held() &&
            (indexes == controls.groups().end() ||
             !std::ranges::binary_search(indexes->second.held(), model::alloc_index(wish.name))))
            return false;
        uncount_placement(wanted, wish);
        ++wanted.held[wish.group->name()];
        return true;
    });
    if (controls.held())
        for (const auto& [group, count] : std::exchange(wanted.deferred, {})) wanted.held[group] += count;
    for (const auto& [group, count] : wanted.held) {
        work.queued[group] += count;
        work.notes.push_back(fmt::format("Group {:?} has {} held until `drover job release`.", group,
                                         count == 1 ? "1 index" : fmt::format("{} indexes", count)));
    }
}

}  // namespace detail

void set_aside_indexes(const ReconcileInput& in, const model::TaskGroup& group, AllocSet& allocs,
                       std::vector<int64_t>& skipped, Reconciled& out) {
    const auto summary = in.state.summary(in.job->namespace_(), in.job->id());
    if (!summary || !summary->controls().groups().contains(group.name())) return;
    const auto& indexes = summary->controls().groups().at(group.name());
    std::set<int64_t> placed(skipped.begin(), skipped.end());
    std::erase_if(allocs, [&](const auto& entry) {
        const auto& record = entry.second;
        const int64_t index = model::alloc_index(record->brief.name);
        if (!record->brief.terminal() || record->job->version() == in.job->version() ||
            lacks_successor(*record->alloc))
            placed.insert(index);
        if (!std::ranges::binary_search(indexes.cancelled(), index)) return false;
        if (record->brief.terminal()) return true;
        in.leaves(*record);
        out.stop.push_back({record, why::kCancelled, ""});
        auto& desired = out.desired[group.name()];
        desired.set_stop(desired.stop() + 1);
        return true;
    });
    skipped.insert(skipped.end(), indexes.cancelled().begin(), indexes.cancelled().end());
    for (const int64_t index : indexes.held()) {
        if (index >= group.count() || placed.contains(index) ||
            std::ranges::binary_search(indexes.cancelled(), index))
            continue;
        skipped.push_back(index);
        ++out.held[group.name()];
    }
}

}  // namespace drover::server
