// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_destroyer.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/common/failpoint.h"
#include "agent/task/task_cleanup.h"
#include "agent/task/task_hooks.h"
#include "agent/task/task_reaper.h"
#include "agent/task/task_recovery.h"

namespace drover::agent {
namespace {

bool is_temporary_driver_error(const Error& error) {
    return plugin_lost(error) || error.retry() == Retry::Yes;
}

}  // namespace

void TaskDestroyer::destroy(const std::string& task_id) {
    cleanup_.flush_logs([this, id = task_id] { call_driver(id, JustRecovered::No); });
}

void TaskDestroyer::call_driver(const std::string& task_id, JustRecovered recovered) {
    const auto found = task_.driver();
    if (!found) return failed(found.error(), Cause::Ambiguous);
    auto answered = task_.on_strand([this, driver = *found, recovered](const Status& result) {
        if (result) return finish();
        // A driver that has just recovered the task knows it, so its error needs no interpretation.
        if (is_temporary_driver_error(result.error()) || recovered == JustRecovered::Yes)
            return failed(result.error(), Cause::Refused);
        driver->capabilities(task_.on_strand([this, error = result.error()](Result<sdk::Capabilities> able) {
            if (!able) return failed(able.error(), Cause::Ambiguous);
            refused(error, std::move(*able));
        }));
    });
    (*found)->destroy_task(task_id, Driver::Destroy::Force, std::move(answered));
}

// Interprets a plain error. Drivers of every SDK release destroy an unknown task without one, so theirs is a
// real failure. Drivers written for Nomad fail for any task that this process has not started or recovered.
void TaskDestroyer::refused(const Error& error, sdk::Capabilities capabilities) {
    if (capabilities.self_contained) return failed(error, Cause::Refused);
    const auto driver = task_.driver();
    // The task was started and no exit is known. Its plugin may have been relaunched since it had the handle.
    const bool may_still_run = task_.record().has_handle() && !task_.record().has_exit();
    if (!driver || !may_still_run || recovery_.crashes_plugin()) return failed(error, Cause::Ambiguous);
    recovery_.recover_to_destroy(
        **driver, std::move(capabilities), [this, refusal = error](const Status& held) {
            if (held) return call_driver(task_.record().task_id(), JustRecovered::Yes);
            failed(is_temporary_driver_error(held.error()) ? held.error() : refusal, Cause::Ambiguous);
        });
}

// `cause` applies to an error that is neither temporary nor means that the task is gone.
void TaskDestroyer::failed(const Error& error, Cause cause) {
    if (plugin_lost(error))
        cause = Cause::PluginLost;
    else if (error.retry() == Retry::Yes)
        cause = Cause::Retryable;
    else if (task_unknown(error) && task_.driver())
        return finish();
    task_.input(task_event::DestroyFailed{error.message(), cause});
}

void TaskDestroyer::abandon(const task_action::Abandon& action) {
    const TaskDeps& deps = task_.deps();
    run_on(deps.end_pool, [reaper = deps.reaper.get(), driver = task_.task().driver(), action = action,
                           stored = task_.on_strand([this] { finish(); })]() mutable {
        reaper->abandon(driver, action.task_id, action.error);
        stored();
    });
}

void TaskDestroyer::finish() {
    failpoint("after_destroy");
    recovery_.task_destroyed();
    // A hook may find the cause of a failure, which must be known before the restart policy applies.
    const bool task_failed = !task_.stop_request().kills() && task_.record().exit().exit_code() != 0;
    if (!task_failed) return task_.input(task_event::Destroyed{});
    hooks_.check([this] { task_.input(task_event::Destroyed{}); });
}

}  // namespace drover::agent
