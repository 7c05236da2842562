// SPDX-License-Identifier: Apache-2.0
// Chooses the allocations of a service or batch job that an update replaces next.
#include "server-lite/scheduler/reconcile/reconcile.h"

namespace drover::server {

void plan_updates(const ReconcileInput& input, Rollout& rollout, const model::TaskGroup& group,
                  std::vector<AllocPtr> outdated, int64_t placed, Reconciled& out) {
    std::set<std::string_view> leaving;
    for (const auto& stop : out.stop)
        if (stop.reason == model::STOP_NOT_NEEDED || stop.reason == model::STOP_DUPLICATE)
            leaving.insert(stop.alloc->brief.id);
    StopBudget budget(input.state, *input.job, group, {StopOperation::Update, input.now}, leaving);
    budget.sort(outdated);
    const StopBudget initial = budget;
    auto& desired = out.desired[group.name()];
    for (const auto& record : outdated) {
        if (!rollout.admits(group, budget, *record)) continue;
        const bool free = budget.is_free(*record);
        if (free)
            ++placed;
        else
            budget.take(*record);
        const bool now = free || budget.remaining() >= placed;
        out.place.push_back(
            {record->alloc->name(), &group, record, StopWish{record, model::STOP_UPDATING, ""}, false, !now});
        out.place.back().updates_max = initial.remaining_unproven(*record);
        if (now)
            desired.set_destructive_update(desired.destructive_update() + 1);
        else
            rollout.defer(group);
    }
}

}  // namespace drover::server
