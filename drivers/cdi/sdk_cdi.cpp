// SPDX-License-Identifier: Apache-2.0
// Implements drover/cdi.h.
#include "drivers/cdi/task_edits.h"
#include "drover/cdi.h"

namespace drover::sdk {

Result<CdiEdits> resolve_cdi_devices(const TaskConfig& task) {
    DROVER_TRY(const cdi::Edits found, drivers::task_cdi_edits(task));
    CdiEdits edits{.env = found.env, .groups = found.groups};
    for (const cdi::DeviceNode& node : found.nodes)
        edits.nodes.push_back({node.path, node.host_path, node.type, node.permissions, node.major, node.minor,
                               node.mode, node.uid, node.gid});
    for (const cdi::Mount& mount : found.mounts)
        edits.mounts.push_back({mount.host_path, mount.container_path, mount.type, mount.options});
    for (const cdi::Hook& hook : found.hooks)
        edits.hooks.push_back({hook.stage, hook.path, hook.args, hook.env, hook.timeout_s});
    return edits;
}

}  // namespace drover::sdk
