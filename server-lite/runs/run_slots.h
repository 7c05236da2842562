// SPDX-License-Identifier: Apache-2.0
// Judges each index of a run: its status, its latest attempt and its exit code. runs.h sums them up. Pure.
#pragma once
#include <map>
#include <optional>

#include "server-lite/runs/runs.h"

namespace drover::server {

// One index of a batch group, or one node of a sysbatch group.
struct RunSlot {
    AllocPtr latest;
    int64_t attempts = 0;
    bool active = false;    // one of its allocations has not ended
    bool returned = false;  // one that was lost is back, and is stopping
    std::string_view status;
    std::optional<int64_t> exit_code;
    std::string node_name;
    int64_t task_start_time = 0, finish_time = 0;
    int64_t rank = -1;       // in its gang
    bool inherited = false;  // the status is that of another member of its gang
    bool excused = false;    // its gang succeeded without it
    std::optional<model::RunUsage> usage;
};
using RunSlots = std::map<std::string_view, std::vector<RunSlot>>;  // by group

// The run to judge.
struct RunInput {
    const State& state;
    const model::Job& job;
    const model::JobSummary& summary;
    const RunOptions& options;
    bool ended, stopped;
};

// Judges all indexes by their stored results. The slots' statuses point into `results`.
RunSlots judge_slots(const RunInput& in, const RunResults& results);

// Returns when the allocation's last task ended. Its modify time does not tell, because stopping a job also
// modifies the allocations that finished long before.
int64_t task_finish_time(const model::Allocation& alloc);

// legacy/derived_results.cpp shares the steps below, so a change to them also affects older feature levels.

// Counts an allocation for its slot. Only one that is `current` can become the latest attempt.
void add_to_slot(RunSlot& slot, const AllocPtr& record, bool current);
// Returns the status of an index that neither runs nor has finished.
std::string_view idle_status(const RunInput& in, const model::TaskGroup& group, int64_t index);
// Copies the node, the finish time and the exit code from the slot's latest attempt, which must exist.
enum class WithUsage : uint8_t { No, Yes };
void describe_attempt(const RunInput& in, const model::TaskGroup& group, std::string_view outcome,
                      WithUsage with_usage, RunSlot& slot);
// Returns true if the index will run again, or would have if it had not been cancelled.
bool awaited_another_attempt(const RunInput& in, const RunSlot& slot, const model::TaskGroup& group,
                             std::string_view outcome);

using GangSlots = std::vector<RunSlot*>;  // by rank
// Sets the ranks of all gang members, and returns the gangs by name.
std::map<std::string_view, GangSlots> rank_gangs(const model::Job& job, RunSlots& slots);
// Returns the status that ended the gang as a whole, or an empty string if each member keeps its own.
std::string_view gang_cause(const model::GangPolicy& policy, const GangSlots& members);
// Gives that status to all members that have not succeeded, because members fail when their peers end.
void inherit_gang_cause(std::string_view cause, const GangSlots& members);

}  // namespace drover::server
