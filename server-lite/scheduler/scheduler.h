// SPDX-License-Identifier: Apache-2.0
// One evaluation onto one snapshot: what should be done. Pure: the worker submits the plan and, when a part
// of it is refused, calls again with a newer snapshot. Job.Plan calls it on a private copy and throws the
// plan away.
#pragma once
#include <climits>
#include <functional>
#include <span>

#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server {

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
    const model::QueueContext* queue = nullptr;      // the reservations to respect, and the turn's limits
    std::function<void(Placer&)> prepare = nullptr;  // adjusts the placer before the scheduler runs
    std::vector<std::string> silent_nodes = {};  // they have missed heartbeats, so other nodes are preferred
    const FutureStart* future = nullptr;         // for a forecast
};

// When a scheduler throws, the evaluation fails with what it said, and nothing else is done.
Decision schedule(const ScheduleInput& input);

// Whether `eval` waited for room and goes on to, with nothing to write that anybody would miss.
bool still_waits(const model::Evaluation& eval, const Decision& decision);

// Returns true if the evaluation would start a sysbatch job on further nodes, or wait for their capacity.
bool finds_further_nodes(StatePtr state, const model::Evaluation& eval, int64_t now);

// Whether this kind of evaluation reason is known for the type.
bool handles_trigger(std::string_view eval_type, std::string_view trigger);

// The evaluation that stands for "no room now", or for "gave up after conflicts".
model::Evaluation blocked_eval(const model::Evaluation& of, const Placer* placer, uint64_t snapshot_index,
                               std::string id);

// The built-in schedulers, by job type.
namespace detail {
// `steer` may change each request before the placer gets it.
using Steer = std::function<void(Placer&, PlaceRequest&)>;
void schedule_generic(Work& work, const Steer& steer = nullptr);
void schedule_system(Work& work);
}  // namespace detail

}  // namespace drover::server
