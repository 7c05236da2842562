// SPDX-License-Identifier: Apache-2.0
// How one allocation of a batch job ended. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns true if the allocation was stopped at its time limit. Clients report it as complete. Does not parse
// the allocation unless it probably was.
bool timed_out(const AllocRecord& record);
// Returns the outcome (model/runs.h) of an allocation that has ended or is lost.
std::string_view attempt_outcome(const AllocRecord& record);
// Clears the node's fault from a client's report about `record`, unless it can be believed and stored.
void accept_node_fault(const State& state, const AllocRecord& record, model::Allocation& report);
// Returns true if the allocation was stopped in favour of another one of its index.
bool is_duplicate(const AllocRecord& record);
// Returns true if a sysbatch allocation ended because of a fault on its node, such as a failed device. Its
// index has no other node to turn to.
bool rules_out_its_node(const AllocRecord& record);
// Returns true if the allocation's group has `disconnect.replace = false`.
bool is_irreplaceable(const AllocRecord& record);
// Returns true if such an allocation was stopped before its node was known to be unreachable. Only its
// client, a forced stop or the removal of the node can then end it.
bool must_confirm_stop(const AllocRecord& record);
// Returns true for a lost allocation with `stop_on_client_after`. A purge leaves it to garbage collection,
// because a new job of the same name must wait for it.
bool may_be_stopping(const State& state, const AllocRecord& record);
// Returns true for a terminal allocation of a purged job that had the name of `job`. `job` may have to wait
// for it, but neither replaces nor counts it.
bool is_leftover(const AllocRecord& record, const model::Job& job);
// Returns the exit code of the task that failed first or, if none failed, of the main task that ended last.
std::optional<int64_t> attempt_exit_code(const model::Allocation& alloc, const model::TaskGroup& group);

// Returns true if the allocation was given up with its node, even if that has returned.
bool was_lost(const AllocRecord& record);

}  // namespace drover::server
