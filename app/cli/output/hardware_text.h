// SPDX-License-Identifier: Apache-2.0
// Formats a node's topology and the assignment of its devices and cores.
#pragma once
#include <set>
#include <string>
#include <vector>

#include "proto/model/model.pb.h"
#include "proto/model/node.pb.h"

namespace drover::cli {

// Returns a tree of sockets, cores and PCI devices, annotated with the tasks that use them.
std::string topology_text(const model::Node& node, const std::vector<model::Allocation>& allocs);

// Returns a table of the node's devices and the tasks that use them, or an empty string if the node has no
// devices. `in_use` also has the IDs of those whose tasks the reader cannot see.
std::string device_holders_table(const model::Node& node, const std::vector<model::Allocation>& allocs,
                                 const std::set<std::string>& in_use = {});

// Returns the NUMA node, cores and devices assigned to a task, or an empty string.
std::string assigned_hardware_text(const model::AllocatedTaskResources& assigned);
// Returns a table of the GPUs' utilization under a heading, or an empty string if none is measured.
using DeviceStatsList = google::protobuf::RepeatedPtrField<model::DeviceGroupStats>;
std::string gpu_utilization_text(const DeviceStatsList& stats);
// Returns the GPUs' mean utilization in percent and their memory, each "-" if it is not measured.
std::pair<std::string, std::string> gpu_usage_summary(const DeviceStatsList& stats);

}  // namespace drover::cli
