// SPDX-License-Identifier: Apache-2.0
#include "drivers/cdi/task_edits.h"

#include <fnmatch.h>

#include <algorithm>

#include "cdi/registry.h"

namespace drover::drivers {

Result<cdi::Edits> task_cdi_edits(const sdk::TaskConfig& task) {
    auto edits = cdi::load_edits(task.cdi_devices);
    if (!task.device_env.contains("NVIDIA_VISIBLE_DEVICES")) return edits;
    constexpr char kFix[] = "run `nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml` on the node";
    if (!edits) return make_error(edits.error().code(), "{}; {}", edits.error().message(), kFix);
    // After the kernel has renumbered the GPUs, an old file names another task's GPU.
    const auto is_gpu = [](const auto& node) {
        return ::fnmatch("/dev/nvidia[0-9]*", node.host_path.c_str(), 0) == 0;
    };
    if (std::ranges::none_of(task.devices, is_gpu)) return edits;
    for (const cdi::DeviceNode& node : edits->nodes)
        if (is_gpu(node) &&
            std::ranges::count(task.devices, node.host_path, &sdk::DeviceNode::host_path) == 0)
            return make_error(Code::FailedPrecondition,
                              "the CDI specification names {}, which is not the task's GPU; {}",
                              node.host_path, kFix);
    return edits;
}

}  // namespace drover::drivers
