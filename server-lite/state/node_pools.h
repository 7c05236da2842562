// SPDX-License-Identifier: Apache-2.0
// Looks up node pools and their scheduler settings. Pure.
//
// The built-in pools are never stored. Any other pool is stored when an operator applies it or when its first
// node registers. Below Feature::NodePools nothing is stored, and a pool exists while a node is in it.
#pragma once
#include "base/clock.h"
#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr int64_t kDefaultNodeIdentityTtl = 24 * kHour;

bool is_built_in_pool(std::string_view name);

// Returns a pool with default settings, created at `index`.
model::NodePool new_node_pool(std::string_view name, uint64_t index);

// Returns all pools, stored or not, and the index of their last change.
Rows<NodePools> all_node_pools(const State& state);
uint64_t node_pools_index(const State& state);

// Returns the names of the pools that have nodes or live jobs. Scans all nodes and jobs.
std::set<std::string> node_pools_in_use(const State& state);

// These return the setting of the job's pool, or else the cluster's.
bool uses_spread_algorithm(const State& state, const model::Job& job);
bool oversubscribes_memory(const State& state, const model::Job& job);

bool in_pool(const model::Job& job, const model::Node& node);

}  // namespace drover::server
