// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_cleanup.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/allocdir/mounts.h"
#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "agent/logs/logd_client.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr int64_t kLogFlushNs = 2 * kSecond;  // for each output

}  // namespace

void TaskCleanup::flush_logs(std::function<void()> done) {
    if (task_.task().log_config().disabled()) return done();
    auto next = task_.on_strand([this, done = std::move(done)](bool drained) {
        failpoint("logs_flushed");
        logs_drained_ = drained;
        done();
    });
    run_on(task_.deps().end_pool,
           [logd = &task_.deps().logs, id = fmt::format("{}/{}", task_.alloc()->id(), task_.name()),
            next]() mutable {
               bool drained = true;
               for (const char* which : {"stdout", "stderr"}) {
                   auto flushed = logd->flush(fmt::format("{}/{}", id, which), kLogFlushNs);
                   if (flushed) continue;
                   drained = false;
                   log::warn(kTaskLog, "log not drained yet",
                             {{"stream", id}, {"error", flushed.error().message()}});
               }
               next(drained);
           });
}

void TaskCleanup::release() {
    releasing_ = true;
    api_socket_.reset();
    auto done = task_.on_strand([this] {
        releasing_ = false;
        if (const auto then = std::exchange(after_release_, nullptr)) then();
    });
    const TaskDeps& deps = task_.deps();
    const std::string& alloc_id = task_.alloc()->id();
    run_on(deps.end_pool, [logd = logs_drained_ ? &deps.logs : nullptr,
                           id = fmt::format("{}/{}", alloc_id, task_.name()),
                           fifo_dir = log_fifo_dir(deps.client, alloc_id), name = task_.name(),
                           alloc_dir = join_path(deps.client.alloc_dir(), alloc_id), done]() mutable {
        for (const char* folder : {"/secrets", "/private"})
            if (auto gone = unmount_memory(alloc_dir, name + folder);
                !gone && gone.error().code() != Code::NotFound)
                log::warn(kTaskLog,
                          "cannot unmount a task's secrets; they remain until the allocation is removed",
                          {{"of", id}, {"error", gone.error().message()}});
        if (logd) {
            if (auto removed = logd->remove({id + "/stdout", id + "/stderr"}))
                remove_fifos(fifo_dir, name);
            else
                log::warn(kTaskLog, "log streams not removed",
                          {{"of", id}, {"error", removed.error().message()}});
        }
        done();
    });
}

}  // namespace drover::agent
