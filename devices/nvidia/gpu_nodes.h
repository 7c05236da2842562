// SPDX-License-Identifier: Apache-2.0
// What a task needs in /dev to use a GPU.
#pragma once
#include <string>
#include <vector>

#include "cdi/registry.h"
#include "devices/nvidia/nvml.h"
#include "drover/types.h"

namespace drover::devices {

// The driver's common nodes, the GPU's own, and for a MIG instance the two that admit to it. Only what is
// there: under NVIDIA's container runtime a task has its nodes from that. `root` stands before /dev and
// /proc.
std::vector<sdk::DeviceNode> gpu_nodes(const std::vector<Gpu>& gpus, const std::string& root = "");

inline constexpr char kGpuCdiKind[] = "nvidia.com/gpu";

struct GpuCdiDevice {
    std::string name;   // qualified; empty if no specification covers the GPU
    std::string error;  // why none does, or which mount of the named device has no source
};

// Finds and resolves the CDI device of each of the node's GPUs, by UUID. Fingerprints and reservations both
// use it, so that a task is placed only where it can start.
std::map<std::string, GpuCdiDevice> resolve_gpu_cdi(const cdi::Registry& registry,
                                                    const std::vector<Gpu>& all, const std::string& root);
// Checks that these CDI devices run NVIDIA's hook that limits a cgroup's GPU memory.
Status check_memory_limit_hook(const cdi::Registry& registry, const std::vector<std::string>& cdi_names);

// Creates /dev/nvidia-uvm and /dev/nvidia-uvm-tools if they are missing. CUDA does that on first use, but
// cannot from inside a container. Fails if the kernel module is not loaded.
Status create_uvm_nodes(const std::string& root);
// Tries to load that module.
void load_uvm_module(const std::string& root);

}  // namespace drover::devices
