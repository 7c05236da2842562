// SPDX-License-Identifier: Apache-2.0
// What the workload identity of a gang member may do without a policy: find the members of its own gang, and
// run commands in them.
#pragma once
#include "server-lite/auth/token_resolver.h"

namespace drover::server {

// Returns the caller's allocation if the caller is a workload in a gang, and null otherwise.
AllocPtr calling_gang_member(const State& state, const Caller& caller);

bool in_same_gang(const AllocRecord& a, const AllocRecord& b);

// Returns true if `caller`, authenticated by `secret`, may run a command in that task. Both must be main
// tasks of one gang, and an isolated task cannot enter one without isolation.
bool may_exec_in_gang(const State& state, const Caller& caller, const std::string& secret, int64_t now,
                      const AllocRecord& target, const std::string& task);

// Returns the member's allocation with only the names and counts of its gang's groups and main tasks.
model::Allocation gang_outline(const AllocRecord& member);

}  // namespace drover::server
