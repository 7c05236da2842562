// SPDX-License-Identifier: Apache-2.0
// What a task needs in /dev to use a GPU.
#pragma once
#include <string>
#include <vector>

#include "devices/nvidia/nvml.h"
#include "drover/types.h"

namespace drover::devices {

// The driver's common nodes, the GPU's own, and for a MIG instance the two that admit to it. Only what is
// there: under NVIDIA's container runtime a task has its nodes from that. `root` stands before /dev and
// /proc.
std::vector<sdk::DeviceNode> gpu_nodes(const std::vector<Gpu>& gpus, const std::string& root = "");

// Returns the CDI names of `gpus`, or none unless the node's specifications define each of them. `all` is
// every GPU of the node.
std::vector<std::string> gpu_cdi_names(const std::vector<Gpu>& gpus, const std::vector<Gpu>& all,
                                       const std::string& root);
bool has_gpu_cdi(const std::string& root);  // whether any specification defines NVIDIA GPUs
// Returns, by UUID, why a GPU's CDI specification would fail its tasks.
std::map<std::string, std::string> gpu_cdi_errors(const std::vector<Gpu>& all, const std::string& root);
// Checks that these CDI devices run NVIDIA's hook that limits a cgroup's GPU memory.
Status check_memory_limit_hook(const std::vector<std::string>& cdi_names, const std::string& root);

// Creates /dev/nvidia-uvm and /dev/nvidia-uvm-tools if they are missing. CUDA does that on first use, but
// cannot from inside a container. Fails if the kernel module is not loaded.
Status create_uvm_nodes(const std::string& root);
// Tries to load that module.
void load_uvm_module(const std::string& root);

}  // namespace drover::devices
