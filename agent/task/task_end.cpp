// SPDX-License-Identifier: Apache-2.0
// TaskRunner after a task's exit: its last log lines, its driver's cleanup, its log streams.
#include <unistd.h>

#include <boost/asio/thread_pool.hpp>

#include "agent/allocdir/mounts.h"
#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "agent/common/strand.h"
#include "agent/logs/logd_client.h"
#include "agent/task/events.h"
#include "agent/task/task_runner.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr int64_t kLogFlushNs = 2 * kSecond;  // for each output
constexpr int64_t kDestroyRetryNs = kSecond;
constexpr int64_t kDestroyRetryNsMax = kMinute;

}  // namespace

void TaskRunner::perform(const task_action::Destroy& action) {
    wait_.reset();
    if (task_->log_config().disabled()) return destroy_in_driver(action.task_id);
    // The last lines are in the pipe when the exit is known; they are in the file before anyone hears of the
    // end.
    auto next = on_strand([task_id = action.task_id](TaskRunner& self, bool drained) {
        failpoint("logs_flushed");
        self.logs_drained_ = drained;
        self.destroy_in_driver(task_id);
    });
    const std::string id = fmt::format("{}/{}", alloc_->id(), name_);
    run_on(deps_.end_pool, [logd = &deps_.logs, id, next]() mutable {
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

// A dead task needs neither its secrets nor its FIFOs any more. What cannot go yet (FIFOs that a full disk
// keeps from being emptied), or is there when the agent dies here, goes with the allocation.
void TaskRunner::release_all() {
    releasing_ = true;
    api_socket_.reset();
    auto done = on_strand([](TaskRunner& self) {
        self.releasing_ = false;
        if (std::exchange(self.setup_waits_, false)) self.perform(task_action::RunSetup{});
    });
    run_on(deps_.end_pool,
           [logd = logs_drained_ ? &deps_.logs : nullptr, id = fmt::format("{}/{}", alloc_->id(), name_),
            fifo_dir = log_fifo_dir(deps_.client, alloc_->id()), name = name_,
            alloc_dir = join_path(deps_.client.alloc_dir(), alloc_->id()), done]() mutable {
               for (const char* folder : {"/secrets", "/private"})
                   if (auto gone = unmount_memory(alloc_dir, name + folder);
                       !gone && gone.error().code() != Code::NotFound)
                       log::warn(kTaskLog, "secrets stay until the allocation goes",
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

void TaskRunner::destroy_in_driver(const std::string& task_id) {
    auto found = driver();
    if (!found) return input(task_event::Destroyed{});  // the driver is not there any more at all
    (*found)->destroy_task(
        task_id, Driver::Destroy::Force, on_strand([task_id](TaskRunner& self, Result<void> result) {
            if (!result && plugin_lost(result.error())) {
                return self.when_connected([&self, task_id] { self.destroy_in_driver(task_id); });
            }
            if (!result && result.error().code() != Code::NotFound) {
                log::warn(kTaskLog, "driver could not destroy task",
                          {{"task_id", task_id}, {"error", result.error().message()}});
                // What never started holds nothing, and may start elsewhere.
                const bool held = !self.machine_->record().start_failed();
                if (held && result.error().retry() == Retry::Yes)
                    return self.destroy_later(task_id, result.error().message());
            }
            self.destroy_retries_ = 0;
            failpoint("after_destroy");
            if (!self.hooks_ || self.record().kill() || self.record().exit().exit_code() == 0)
                return self.input(task_event::Destroyed{});
            // A hook may find the cause of the failure, which must be known before the restart policy
            // applies.
            self.hooks_->check([&self](size_t, const Status&) { self.input(task_event::Destroyed{}); });
        }));
}

// The daemon behind the driver may be away: what it runs holds the allocation's ports and memory until it is back.
void TaskRunner::destroy_later(const std::string& task_id, const std::string& why) {
    if (destroy_retries_ == 0)
        input(task_event::Note{events::driver_message(unix_now(), fmt::format("Not cleaned up yet: {}", why))});
    retry_timer_.expires_after(
        std::chrono::nanoseconds(backoff_delay(kDestroyRetryNs, kDestroyRetryNsMax, destroy_retries_++)));
    retry_timer_.async_wait([weak = weak_from_this(), task_id](const boost::system::error_code& ec) {
        auto self = weak.lock();
        if (!ec && self && !self->detached_) self->destroy_in_driver(task_id);
    });
}

}  // namespace drover::agent
