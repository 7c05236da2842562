// SPDX-License-Identifier: Apache-2.0
// The Drains service: the dry run of a drain.
#include "model/status.h"
#include "proto/cluster/drain_plan.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/scheduler/drain_plan.h"
#include "server-lite/serving/drains.h"
#include "server-lite/serving/serving.h"
#include "server-lite/serving/stop_budget.h"
#include "server-lite/serving/surge.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

bool serves_elsewhere(const State& state, const AllocRecord& record) {
    return std::ranges::any_of(
        state.job_allocs(record.brief.ns, record.brief.job_id), [&](const AllocPtr& other) {
            return other->brief.node_id != record.brief.node_id &&
                   other->alloc.task_group() == record.alloc.task_group() && is_serving(state, *other);
        });
}

// Returns the action and its description. `obstacle` is empty unless the allocation cannot move.
std::pair<std::string, std::string> drain_action(const State& state, const AllocRecord& record,
                                                 const std::string& obstacle, bool stalls) {
    if (drains_last(record)) return {"stop", "Stops when all other allocations have left"};
    if (model::runs_to_completion(record.job->type()))
        return {"finish", "Runs until it ends, or until the drain's deadline"};
    const bool single = model::find_group(*record.job, record.alloc.task_group())->count() == 1;
    if (!obstacle.empty() && stalls)
        return {"cannot-move", fmt::format("Cannot move: {}. Too few other replicas would be serving, so it "
                                           "stops only at the drain's deadline, or with -force",
                                           obstacle)};
    if (!obstacle.empty())
        return {"cannot-move",
                fmt::format("Cannot move: {}. It stops last, and after the drain the service is {}", obstacle,
                            serves_elsewhere(state, record) ? "degraded" : "down")};
    if (accepts_surge(group_of(record)) && has(state, Feature::Surge))
        return {"move", "Moves to another node, and stops when the replacement is healthy"};
    return {"move", single ? "Moves; the service is down until the replacement has started"
                           : "Moves to another node"};
}

// Returns the unmovable allocations for which their group's budget will not suffice.
std::set<AllocPtr> find_stalling(const State& state, const std::vector<AllocPtr>& records,
                                 const std::map<AllocPtr, std::string>& unmovable, int64_t now) {
    std::map<const model::TaskGroup*, StopBudget> budgets;
    std::set<AllocPtr> stalling;
    for (const auto& record : records) {
        const auto job = state.job(record->brief.ns, record->brief.job_id);
        const auto* group =
            job && unmovable.contains(record) ? model::find_group(*job, record->alloc.task_group()) : nullptr;
        if (!group) continue;
        auto& budget =
            budgets.try_emplace(group, state, *job, *group, StopOperation{StopOperation::Drain, now})
                .first->second;
        if (budget.check(*record)) stalling.insert(record);
        budget.take(*record);
    }
    return stalling;
}

Result<cluster::DrainPlanResponse> plan_drain(Endpoints& e, const cluster::DrainPlanRequest& request) {
    const auto state = e.replica().store.snapshot();
    const auto node = state->node(request.id());
    if (!node) return make_error(Code::NotFound, "node not found");
    auto unmovable =
        find_unmovable(*state, *node, drainable_allocs(*state, node->id()), e.replica().runtime.unix_now());
    const auto redactor = e.redactor(request.query(), *state);
    auto records = state->node_allocs(node->id());
    const auto stalling = find_stalling(*state, records, unmovable, e.replica().runtime.unix_now());
    std::ranges::stable_sort(records, {},
                             [](const AllocPtr& one) { return std::pair(one->brief.ns, one->brief.name); });
    cluster::DrainPlanResponse response;
    response.mutable_meta()->set_index(state->index);
    auto& plan = *response.mutable_plan();
    for (const auto& record : records) {
        if (record->brief.terminal()) continue;
        const auto [action, description] =
            drain_action(*state, *record, unmovable[record], stalling.contains(record));
        auto& out = *plan.add_allocations();
        out.set_action(action);
        if (!redactor.can_read_jobs(record->alloc->namespace_())) continue;
        out.set_id(record->alloc->id());
        out.set_namespace_(record->alloc->namespace_());
        out.set_name(record->alloc->name());
        out.set_description(description);
    }
    return response;
}

}  // namespace

void register_drain_plan_endpoints(Endpoints& e) {
    e.handle<cluster::DrainPlanRequest, cluster::DrainPlanResponse>(
        {"Drains.Plan", RunOn::ReadPool},
        [&e](const auto& request, const auto& done) { done(plan_drain(e, *request)); });
}

}  // namespace drover::server
