// SPDX-License-Identifier: Apache-2.0
// TaskRunner after a task's exit: its last log lines, its driver's cleanup, its log streams.
#include <unistd.h>

#include <boost/asio/thread_pool.hpp>

#include "agent/allocdir/mounts.h"
#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "agent/common/strand.h"
#include "agent/logs/logd_client.h"
#include "agent/task/task_reaper.h"
#include "agent/task/task_runner.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr int64_t kLogFlushNs = 2 * kSecond;  // for each output

using DestroyCause = task_event::DestroyFailed::Cause;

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
    run_on(deps_.end_pool, [logd = logs_drained_ ? &deps_.logs : nullptr,
                            id = fmt::format("{}/{}", alloc_->id(), name_),
                            fifo_dir = log_fifo_dir(deps_.client, alloc_->id()), name = name_,
                            alloc_dir = join_path(deps_.client.alloc_dir(), alloc_->id()), done]() mutable {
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

void TaskRunner::destroy_in_driver(const std::string& task_id, Recovered recovered) {
    auto found = driver();
    if (!found) return destroy_failed(found.error(), DestroyCause::Ambiguous);
    auto answered = on_strand([driver = *found, recovered](TaskRunner& self, Result<void> result) {
        if (result) return self.finish_destroy();
        const Error& error = result.error();
        if (plugin_lost(error) || error.retry() == Retry::Yes || recovered == Recovered::Yes)
            return self.destroy_failed(error, DestroyCause::Refused);
        driver->capabilities(self.on_strand([error](TaskRunner& runner, Result<sdk::Capabilities> able) {
            if (!able) return runner.destroy_failed(able.error(), DestroyCause::Ambiguous);
            runner.destroy_refused(error, std::move(*able));
        }));
    });
    (*found)->destroy_task(task_id, Driver::Destroy::Force, std::move(answered));
}

// Interprets a plain error. Drivers of every SDK release destroy an unknown task without one, so theirs is a
// real failure. Drivers written for Nomad fail for any task that this process has not started or recovered.
void TaskRunner::destroy_refused(const Error& error, sdk::Capabilities capabilities) {
    if (capabilities.self_contained) return destroy_failed(error, DestroyCause::Refused);
    const auto found = driver();
    if (!found || !record().has_handle() || record().has_exit() || recover_deaths_ >= kRecoverDeathsMax)
        return destroy_failed(error, DestroyCause::Ambiguous);
    // The task may still run, and the plugin may have been relaunched since it last had the handle.
    const auto context = context_of_running(std::move(capabilities));
    (*found)->recover_task(
        stored_handle(std::move(context->config)), on_strand([error](TaskRunner& self, Result<void> held) {
            if (held) return self.destroy_in_driver(self.record().task_id(), Recovered::Yes);
            const bool temporary = plugin_lost(held.error()) || held.error().retry() == Retry::Yes;
            // A handle that crashes the plugin is not offered for ever.
            if (outcome_unknown(held.error())) ++self.recover_deaths_;
            self.destroy_failed(temporary ? held.error() : error, DestroyCause::Ambiguous);
        }));
}

// `cause` applies to an error that is neither temporary nor means that the task is gone.
void TaskRunner::destroy_failed(const Error& error, DestroyCause cause) {
    if (plugin_lost(error))
        cause = DestroyCause::PluginLost;
    else if (error.retry() == Retry::Yes)
        cause = DestroyCause::Retryable;
    else if (task_unknown(error) && driver())
        return finish_destroy();
    input(task_event::DestroyFailed{error.message(), cause});
}

void TaskRunner::perform(const task_action::Abandon& action) {
    run_on(deps_.end_pool, [reaper = deps_.reaper.get(), driver = task_->driver(), action,
                            stored = on_strand([](TaskRunner& self) { self.finish_destroy(); })]() mutable {
        reaper->abandon(driver, action.task_id, action.error);
        stored();
    });
}

// A forced stop does not wait for a start, and the driver may not have known the task when it was destroyed.
void TaskRunner::reap_late_start(const std::string& task_id) const {
    run_on(deps_.end_pool, [reaper = deps_.reaper.get(), driver = task_->driver(), task_id] {
        reaper->abandon(driver, task_id, "it started after a forced stop");
    });
}

void TaskRunner::finish_destroy() {
    failpoint("after_destroy");
    recover_deaths_ = 0;
    if (!hooks_ || stop_request().kills() || record().exit().exit_code() == 0)
        return input(task_event::Destroyed{});
    // A hook may find the cause of the failure, which must be known before the restart policy applies.
    hooks_->check([this](size_t, const Status&) { input(task_event::Destroyed{}); });
}

}  // namespace drover::agent
