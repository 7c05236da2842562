// SPDX-License-Identifier: Apache-2.0
// Finds the allocations that hold GPUs without using them while other work waits for GPUs. Pure.
#pragma once
#include "base/clock.h"
#include "server-lite/broker/queue_order.h"
#include "server-lite/endpoints/health/problems.h"

namespace drover::server {

// Longer than loading a model or writing a checkpoint takes.
inline constexpr int64_t kGpuIdleToReportNs = 30 * kMinute;

// Returns the node pools in which a queued job needs GPUs, and not only quota.
std::set<std::string> pools_short_of_gpus(const State& state, const std::vector<QueueEntry>& queue);

// Adds a problem for each allocation on the node that has long-idle GPUs. `may_read` tells whether the caller
// may see the jobs of a namespace.
void add_idle_gpus(const State& state, const model::Node& node, const Heartbeats::Received& received,
                   const std::function<bool(std::string_view)>& may_read, ProblemVector& out);

}  // namespace drover::server
