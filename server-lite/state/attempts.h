// SPDX-License-Identifier: Apache-2.0
// How one allocation of a batch job ended. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns true if the allocation was stopped at its time limit. Clients report it as complete. Does not parse
// the allocation unless it probably was.
bool timed_out(const AllocRecord& record);
// Returns true if all tasks ended without being told to. The status does not tell, because clients also
// report an allocation that they stopped as complete.
bool tasks_ran_to_end(const model::Allocation& alloc);

// Returns the outcome (model/runs.h) of an allocation that its client has finished with. These two need the
// allocation's task states.
std::string_view attempt_outcome(const model::Allocation& alloc);
// Returns the exit code of the task that failed first or, if none failed, of the main task that ended last.
std::optional<int64_t> attempt_exit_code(const model::Allocation& alloc, const model::TaskGroup& group);

}  // namespace drover::server
