// SPDX-License-Identifier: Apache-2.0
// One evaluation's work in progress: its inputs, its Placer and the plan so far. The steps of the schedulers
// share it, and add to the plan with the functions below. Pure.
#pragma once
#include <functional>
#include <span>

#include "model/endings.h"
#include "proto/model/forecast.pb.h"
#include "proto/raft/command.pb.h"
#include "server-lite/scheduler/place/placer.h"

namespace drover::server {

struct Decision {
    cmd::Plan plan;                            // final_evals: `eval`, `blocked`, cancelled follow-ups
    model::Evaluation eval;                    // as it will be when the plan is done in full
    std::optional<model::Evaluation> blocked;  // waits for room, for what could not be placed
    bool more = false;  // placements_max was reached: to be asked again once this is done
    std::optional<model::Forecast> forecast;  // if the queue wanted one, and nothing was placed
};

class PrefetchGate;
struct DeploymentPlan;
struct LaterWish;

namespace detail {
struct Work {
    const State& state;
    const model::Evaluation& eval;
    JobPtr job;  // null: gone
    int64_t now;
    int placements_max;
    Seeded& seeded;
    std::unique_ptr<Placer> placer;  // with a live job
    Decision out;
    std::map<std::string, model::AllocationMetric> failed;
    std::map<std::string, int64_t> queued;
    std::map<std::string, model::DesiredUpdates> desired;
    std::string deployment_id;                 // that is being rolled out
    std::vector<std::string> notes = {};       // for PlanAnnotations
    std::set<std::string> awaited_evals = {};  // delayed evaluations that evaluate_at() relies on
    const PrefetchGate* prefetch = nullptr;    // always set by schedule()
    bool earlier_version_blocked = false;      // its constraints are unknown to `placer`
    std::span<const std::string> silent_nodes = {};
    const model::QueueContext* queue = &model::QueueContext::default_instance();
};

// Also adds what it preempts to the plan.
model::Allocation new_alloc(Work& work, const model::TaskGroup& group, std::string name, PlaceOption option,
                            model::AllocationMetric metric);
void add_stop(Work& work, const AllocRecord& record, model::StopReason reason,
              std::string_view client_status = "");
// The same for one that the placer knows to be stopped.
void plan_stop(Work& work, const AllocRecord& record, model::StopReason reason,
               std::string_view client_status = "");
// What is placed or updated from then on belongs to it.
void add_deployment(Work& work, DeploymentPlan deployment);
void add_follow_ups(Work& work, std::vector<LaterWish> later);
// Has the job evaluated at that time, by a follow-up that exists already if possible.
void evaluate_at(Work& work, int64_t at, std::string_view trigger);
void add_in_place(Work& work, const AllocRecord& record);
// Notes that the group could not be placed: one metric a group, the others are counted on it.
void add_failure(Work& work, const std::string& group, model::AllocationMetric metric);
}  // namespace detail

}  // namespace drover::server
