// SPDX-License-Identifier: Apache-2.0
// A node's topology, and who has its devices and cores, as text. Pure.
#pragma once
#include <string>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::cli {

// A tree from sockets down to cores and PCI devices, with the tasks of `allocs` that hold them.
std::string topology_text(const model::Node& node, const std::vector<model::Allocation>& allocs);

// A line for each device of the node, and one more for each further task that shares it. Empty: it has none.
std::string device_holders_table(const model::Node& node, const std::vector<model::Allocation>& allocs);

// What one task was given beyond plain amounts. Empty: nothing.
std::string given_hardware_text(const model::AllocatedTaskResources& given);

}  // namespace drover::cli
