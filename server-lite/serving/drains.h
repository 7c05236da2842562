// SPDX-License-Identifier: Apache-2.0
// Decides which allocations may leave a draining node.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the strategy with which the node drains from `now` on.
model::DrainStrategy drain_strategy(const model::DrainSpec& spec, const model::Node& node, int64_t now);

// Returns true if the allocation leaves after all others. A storage plugin does, to unmount their volumes.
bool drains_last(const AllocRecord& record);
// Returns true if the allocation has neither been stopped nor told to migrate.
bool stays_on_node(const model::Allocation& alloc);
// Returns true if a drain has stopped the allocation, and its replacement has found no other node.
bool is_drained_without_room(const State& state, const AllocRecord& record);

// Returns true if the allocation has a device that its node asks services to leave.
bool has_evacuated_device(const State& state, const AllocRecord& record);
// Returns true if the allocation has a port at an address that its node asks services to leave.
bool has_evacuated_address(const model::Node& node, const AllocRecord& record);
// Returns true if the node asks services to leave a device or an address.
bool asks_for_evacuation(const model::Node& node);

}  // namespace drover::server
