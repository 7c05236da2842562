// SPDX-License-Identifier: Apache-2.0
// One evaluation onto one snapshot: what should be done. Pure: the worker submits the plan and, when a part
// of it is refused, calls again with a newer snapshot. Job.Plan calls it on a private copy and throws the
// plan away.
#pragma once
#include <climits>
#include <functional>
#include <span>

#include "model/endings.h"
#include "proto/model/forecast.pb.h"
#include "proto/raft/command.pb.h"
#include "server-lite/scheduler/place.h"

namespace drover::server {

namespace detail {
struct Work;
}

// A row of the table in schedulers.cpp; docs/extending/scheduler.md tells how to add one.
struct Scheduler {
    std::string_view name;
    bool every_node;  // for system and sysbatch jobs, else for service and batch jobs
    void (*run)(detail::Work& work);
};
std::span<const Scheduler> all_schedulers();
// The one that the job names, else that of its type. InvalidArgument lists those there are.
Result<const Scheduler*> scheduler_of(const model::Job& job,
                                      std::span<const Scheduler> table = all_schedulers());

struct ScheduleInput {
    StatePtr state;
    EvalPtr eval;
    int64_t now = 0;  // unix ns
    uint64_t seed = 0;
    bool contended = false;  // a plan before was refused: others want the same nodes at the same time
    int placements_max = INT_MAX;  // of one plan: a log entry has a largest size
    std::span<const Scheduler> schedulers = all_schedulers();
    const model::QueueContext* queue = nullptr;      // for a batch job: the reservations to respect
    std::function<void(Placer&)> prepare = nullptr;  // adjusts the placer before the scheduler runs
    std::vector<std::string> silent_nodes = {};  // they have missed heartbeats, so other nodes are preferred
};

struct Decision {
    cmd::Plan plan;                            // final_evals: `eval`, `blocked`, cancelled follow-ups
    model::Evaluation eval;                    // as it will be when the plan is done in full
    std::optional<model::Evaluation> blocked;  // waits for room, for what could not be placed
    bool more = false;                         // placements_max was reached: to be asked again once this is done
    std::optional<model::Forecast> forecast;   // if the queue wanted one, and nothing was placed
};

// When a scheduler throws, the evaluation fails with what it said, and nothing else is done.
Decision schedule(const ScheduleInput& input);

// Whether `eval` waited for room and goes on to, with nothing to write that anybody would miss.
bool still_waits(const model::Evaluation& eval, const Decision& decision);

// How often a worker tries before it gives up.
int attempts_max(std::string_view eval_type);
// Whether this kind of evaluation reason is known for the type.
bool handles_trigger(std::string_view eval_type, std::string_view trigger);

// The evaluation that stands for "no room now", or for "gave up after conflicts".
model::Evaluation blocked_eval(const model::Evaluation& of, const Placer* placer, uint64_t snapshot_index,
                               std::string id);

class PrefetchGate;
struct DeploymentPlan;
struct LaterWish;

// Parts of schedule(), by job type.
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
    std::string deployment_id;  // that is being rolled out
    std::vector<std::string> notes = {};       // for PlanAnnotations
    std::set<std::string> awaited_evals = {};  // delayed evaluations that a gang still needs
    const PrefetchGate* prefetch = nullptr;    // always set by schedule()
    bool earlier_version_blocked = false;      // its constraints are unknown to `placer`
    std::span<const std::string> silent_nodes = {};
};
// `steer` may change each request before the placer gets it.
using Steer = std::function<void(Placer&, PlaceRequest&)>;
void schedule_generic(Work& work, const Steer& steer = nullptr);
void schedule_system(Work& work);
// Also adds what it preempts to the plan.
model::Allocation new_alloc(Work& work, const model::TaskGroup& group, std::string name,
                            PlaceOption option, model::AllocationMetric metric);
void add_stop(Work& work, const AllocRecord& record, model::StopReason reason,
              std::string_view client_status = "");
// The same for one that the placer knows to be stopped.
void plan_stop(Work& work, const AllocRecord& record, model::StopReason reason,
               std::string_view client_status = "");
// What is placed or updated from then on belongs to it.
void add_deployment(Work& work, DeploymentPlan deployment);
void add_follow_ups(Work& work, std::vector<LaterWish> later);
void add_in_place(Work& work, const AllocRecord& record);
// Notes that the group could not be placed: one metric a group, the others are counted on it.
void add_failure(Work& work, const std::string& group, model::AllocationMetric metric);
}  // namespace detail

}  // namespace drover::server
