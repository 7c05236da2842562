// SPDX-License-Identifier: Apache-2.0
// Decides in which order the services of a draining node leave. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the service allocations that a drain of the node has yet to move.
std::vector<AllocPtr> drainable_allocs(const State& state, const std::string& node_id);
// Tries to place replacements for all `records`. Returns why, for each one that does not fit.
std::map<AllocPtr, std::string> try_to_move(const State& current, const std::vector<AllocPtr>& records,
                                            int64_t now);
// The same, on other nodes than `node`.
std::map<AllocPtr, std::string> find_unmovable(const State& current, const model::Node& node,
                                               const std::vector<AllocPtr>& records, int64_t now);
// Returns the allocations that may leave now. Those that fit nowhere else wait until the others have moved,
// since these may need them to start. A group's only replica is the very last.
std::vector<AllocPtr> next_to_drain(const State& state, const model::Node& node, int64_t now);

// Returns true if the drain should start the replacement of one of those first.
bool should_surge(const State& state, const model::Node& node, const AllocPtr& record, int64_t now);

// Returns the service allocations that have a device which the node asks them to leave.
std::vector<AllocPtr> allocs_to_evacuate(const State& state, const model::Node& node);
// Returns those of them that may leave now. One that fits nowhere else stays, since its device still works.
std::vector<AllocPtr> next_to_evacuate(const State& state, const model::Node& node, int64_t now);

}  // namespace drover::server
