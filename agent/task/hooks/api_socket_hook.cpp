// SPDX-License-Identifier: Apache-2.0
// secrets/api.sock, where the task asks the API of this agent. Made anew before each start and for a task
// that is found running: a socket lives no longer than its agent. Only the task's user gets to it. A task
// that does not care for it runs without, too.
#include <mutex>

#include "agent/allocdir/secret_socket.h"
#include "agent/task/hooks/hook.h"
#include "base/log.h"
#include "ports/task_sockets.h"

namespace drover::agent {
Status api_socket_hook(TaskContext& context) {
    if (!context.sockets) return {};
    const auto& task = context.task->name();
    auto listening = listen_in(context.dir.task(task) + "/secrets", "api.sock");
    auto place = listening ? context.sockets->add(std::move(*listening), context.alloc->id() + "/" + task)
                           : Result<ports::TaskSockets::Registration>(std::move(listening).error());
    if (place) {
        context.api_socket = std::move(*place);
        return {};
    }
    static std::once_flag said;  // not every file system has sockets
    std::call_once(said, [&] {
        log::warn("client", "a task has no socket for the API",
                  {{"alloc_id", context.alloc->id()}, {"task", task}, {"error", place.error().message()}});
    });
    return {};
}

}  // namespace drover::agent
