// SPDX-License-Identifier: Apache-2.0
// Creates secrets/api.sock, the Task API socket. It closes when the agent exits, so it is recreated for
// recovered tasks as well as before each start. A failure does not stop the task.
#include <mutex>

#include "agent/allocdir/secret_socket.h"
#include "agent/task/hooks/hook.h"
#include "base/log.h"
#include "ports/task_sockets.h"

namespace drover::agent {

Status api_socket_hook(TaskContext& context, ports::TaskSockets& sockets) {
    const auto& task = context.task->name();
    auto listening = listen_in(context.dir.task(task) + "/secrets", "api.sock");
    auto registration = listening ? sockets.add(std::move(*listening), context.alloc->id() + "/" + task)
                                  : Result<ports::TaskSockets::Registration>(std::move(listening).error());
    if (registration) {
        context.api_socket = std::move(*registration);
        return {};
    }
    static std::once_flag warned;  // some file systems do not support sockets; warn only once
    std::call_once(warned, [&] {
        log::warn(
            "client", "cannot create the Task API socket",
            {{"alloc_id", context.alloc->id()}, {"task", task}, {"error", registration.error().message()}});
    });
    return {};
}

}  // namespace drover::agent
