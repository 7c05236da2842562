// SPDX-License-Identifier: Apache-2.0
// Joins the resource use that a node reports with what its allocations have reserved. Pure.
#pragma once
#include "proto/cluster/health.pb.h"
#include "server-lite/leader/heartbeats.h"

namespace drover::server {

cluster::NodeUtilization node_utilization(const std::string& node_id, const model::NodeReport& report);
// Lists the node's GPUs, with their holders in all namespaces.
std::vector<cluster::GPUUtilization> gpu_utilization(const State& state, const model::Node& node,
                                                     const Heartbeats::Received& received);

}  // namespace drover::server
