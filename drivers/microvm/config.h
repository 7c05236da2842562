// SPDX-License-Identifier: Apache-2.0
// The plugin's and the task's config blocks, apart from the keys of drover/image.h, and the rules that turn
// them into a VM's settings.
#pragma once
#include "drivers/microvm/launch.h"
#include "drover/image.h"

namespace drover::microvm {

// lib/model/microvm_tasks.cpp checks the same limit on the servers.
inline constexpr int64_t kMemoryMbMin = 128;

struct PluginConfig {
    std::string kernel;   // empty: the driver is off
    std::string backend;  // empty: Firecracker if it is installed and can be used, or else QEMU
    std::string accelerator = "kvm";
    std::optional<std::chrono::nanoseconds> boot_timeout;
    std::vector<std::string> image_paths;
    std::string state_dir;

    bool emulated() const { return accelerator == "tcg"; }
};
const sdk::Schema<PluginConfig>& plugin_schema();
Result<PluginConfig> decode_plugin_config(std::string_view msgpack);

struct VmConfig {
    std::string image, rootfs, kernel;
    std::vector<std::string> entrypoint, args, volumes;
    std::string command, work_dir;
    int64_t disk_size_mb = 4096;
};
const sdk::Schema<VmConfig>& task_schema();
// Also refuses the parts of `task` that a VM cannot have.
Result<VmConfig> decode_task_config(const sdk::TaskConfig& task);

// Resolves the task's `kernel` or `rootfs`, which must be a file below one of `image_paths`.
Result<std::string> find_allowed_file(std::string_view key, const std::string& path,
                                      const PluginConfig& plugin);

// Sets the guest's memory and vCPUs. `core_mhz` is 0 if it is unknown.
void set_size(const sdk::Resources& resources, double core_mhz, Machine& machine);
// Returns the memory that the hypervisor and the relay may use in addition to the guest's.
int64_t overhead_mb(const Machine& machine);

// Combines the task's settings with the image's, by Docker's rules. A `rootfs` has an empty image.
Result<Workload> make_workload(const sdk::TaskConfig& task, const VmConfig& config,
                               const sdk::ContainerImage& image);

}  // namespace drover::microvm
