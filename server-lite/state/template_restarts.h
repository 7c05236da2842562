// SPDX-License-Identifier: Apache-2.0
// Reads the progress of rolling restarts (docs/decisions/0017-rolling-restarts.md) from the state. Pure.
#pragma once
#include <map>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns whether the allocation's tasks run and, if the group's update block requires it, its checks pass.
bool is_serving(const State& state, const model::TaskGroup& group, const model::Allocation& alloc);
// Returns whether a task's latest start follows a failure, of its own or of the previous allocation.
bool started_after_failure(const model::Allocation& alloc);

// Returns the group's live allocations, plus its failed allocations that still need a replacement.
std::vector<AllocPtr> restart_peers(const State& state, const model::Job& job, const model::TaskGroup& group);

// Returns DesiredTransition.template_restart_time without parsing the whole allocation.
int64_t template_restart_time(const AllocRecord& record);
bool has_templates(const model::TaskGroup& group);

// Maps the ID of each peer that may hold a template change back to the time of its restart. These were
// healthy until a change restarted them or an allocation that they replace.
std::map<std::string, int64_t> unfinished_restarts(const State& state, const model::Job& job,
                                                   const model::TaskGroup& group);

}  // namespace drover::server
