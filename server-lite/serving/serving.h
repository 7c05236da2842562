// SPDX-License-Identifier: Apache-2.0
// Tells from a client's reports whether an allocation of a service or system job is serving. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the group as the allocation's job version has it.
const model::TaskGroup& group_of(const AllocRecord& record);

// Returns the last report, or what can be inferred without one.
model::Serving serving_of(const State& state, const AllocRecord& record);
// Returns what to store for a client's new report.
model::Serving next_serving(const State& state, const AllocRecord& record, model::Serving report,
                            int64_t now);
void copy_serving(const model::Allocation& from, model::Allocation& to);

// Returns true if a main task runs, no check that counts for updates is failing, and no stop has begun.
bool is_serving(const State& state, const AllocRecord& record);
// Returns true if, in addition, all its other tasks run or have finished.
bool is_fully_up(const State& state, const AllocRecord& record);
// Returns true if the client of a running allocation reports that a check keeps it from serving.
bool has_failing_check(const AllocRecord& record);
bool is_paused(const model::Allocation& alloc);
// Returns true if a task has failed, and waits for its restart delay to pass.
bool awaits_restart(const model::TaskState& task);
bool awaits_restart(const AllocRecord& record);
// Returns whether a task's latest start follows a failure, of its own or, until this allocation has
// become healthy, of the previous one.
bool started_after_failure(const model::Allocation& alloc);

// Returns a lower bound on the time since the latest task start, whatever the client's clock says.
int64_t min_uptime(const model::Allocation& alloc, int64_t now);
// Returns how long a restarted allocation must be up to count as recovered.
int64_t settle_time(const model::TaskGroup& group);
// Returns how long a run must last in order not to be part of a crash loop.
int64_t long_run_time(const model::TaskGroup& group);
// Returns when the allocation, or else its latest predecessor that has served, stopped serving; 0 if none
// has.
int64_t served_until(const State& state, AllocPtr record);

// Returns when a rolling restart restarted the allocation, or 0 if it has recovered since.
int64_t restart_time(const AllocRecord& record);
AllocPtr latest_replacement(const State& state, AllocPtr record);

}  // namespace drover::server
