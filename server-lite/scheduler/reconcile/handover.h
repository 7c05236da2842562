// SPDX-License-Identifier: Apache-2.0
// When an allocation is replaced, the replacement may have to wait for it to stop and take over its ephemeral
// disk (the handover). These functions work that out from the chain of replacements, for responses to clients
// and for garbage collection. Pure.
#pragma once
#include <span>

#include "proto/raft/command.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the allocation's predecessors and disk locations. The result contains tokens for fetching disks, so
// send it only to the allocation's own client.
model::Handover handover_of(const State& state, const AllocRecord& record, int64_t now);

// Returns true if the gang member's last attempt ends in an orderly shutdown, and the gang is to resume with
// its files. That attempt is `record`, or its newest predecessor that has started a task.
bool awaits_resumption(const State& state, const AllocPtr& record);
// Returns true if the allocation replaces such a member.
bool follows_shutdown(const State& state, const AllocRecord& record);
// Returns true if one of a gang's `members` does, and none has had another fault of its node or device since.
bool is_resumed_gang(const State& state, std::span<const AllocPtr> members);

// Makes the plan's placements wait for all other allocations of their indexes that are stopping.
void link_stopping_copies(const State& state, int64_t now, cmd::Plan& plan);

// Returns true if this finished allocation must not be garbage-collected yet. A replacement that has not
// started may need its ephemeral disk, or its previous_allocation field to find older allocations to wait
// for.
bool needed_for_handover(const State& state, const AllocRecord& record);

}  // namespace drover::server
