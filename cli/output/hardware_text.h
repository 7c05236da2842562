// SPDX-License-Identifier: Apache-2.0
// Formats a node's topology and the assignment of its devices and cores.
#pragma once
#include <string>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::cli {

// Returns a tree of sockets, cores and PCI devices, annotated with the tasks that use them.
std::string topology_text(const model::Node& node, const std::vector<model::Allocation>& allocs);

// Returns a table with a row for each device and task using it, or an empty string without devices.
std::string device_holders_table(const model::Node& node, const std::vector<model::Allocation>& allocs);

// Returns the NUMA node, cores and devices assigned to a task, or an empty string.
std::string assigned_hardware_text(const model::AllocatedTaskResources& assigned);

}  // namespace drover::cli
