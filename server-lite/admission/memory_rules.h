// SPDX-License-Identifier: Apache-2.0
// Decides which commands the leader proposes while a server is short of memory. Pure.
#pragma once
#include "proto/raft/command.pb.h"
#include "server-lite/runtime/memory_budget.h"
#include "server-lite/state/state.h"

namespace drover::server::admission {

// Returns false for the kinds of command that check_memory() never refuses, such as reports and plans.
bool depends_on_memory(const cmd::Command& command);

// Fails with ResourceExhausted if the command adds more to the state than `fullest`, the server with the
// least room, can take. Every server stores the whole state.
Status check_memory(const State& state, const ServerMemoryUse& fullest, const cmd::Command& command);

}  // namespace drover::server::admission
