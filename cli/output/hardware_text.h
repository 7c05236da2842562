// SPDX-License-Identifier: Apache-2.0
// Formats a node's topology and the assignment of its devices and cores.
#pragma once
#include <string>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::cli {

// Returns a tree of sockets, cores and PCI devices, annotated with the tasks that use them.
std::string topology_text(const model::Node& node, const std::vector<model::Allocation>& allocs);

// Returns a table of the node's devices and the tasks that use them, or an empty string if the node has no
// devices.
std::string device_holders_table(const model::Node& node, const std::vector<model::Allocation>& allocs);

// Returns the NUMA node, cores and devices assigned to a task, or an empty string.
std::string assigned_hardware_text(const model::AllocatedTaskResources& assigned);

}  // namespace drover::cli
