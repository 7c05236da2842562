// SPDX-License-Identifier: Apache-2.0
// Writes the payload of a dispatched job into the task's local directory.
#include "agent/allocdir/task_files.h"
#include "agent/task/hooks/hook.h"

namespace drover::agent {

Status dispatch_payload_hook(TaskContext& context) {
    const auto& payload = context.alloc->job().payload();
    if (!context.task->has_dispatch_payload() || payload.empty()) return {};
    const std::string& file = context.task->dispatch_payload().file();
    if (file.empty()) return {};
    const auto owner = task_file_owner(context.dir.path(), context.task->name());
    DROVER_TRY(auto local, Directory::open(context.dir.task(context.task->name()) + "/local"));
    auto written = update_file({std::move(local), file}, payload, {0644, owner}, owner);
    if (!written) return std::move(written).error().context("dispatch_payload");
    return {};
}

}  // namespace drover::agent
