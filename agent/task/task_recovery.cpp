// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_recovery.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/task/adopted.h"
#include "agent/task/driver_watch.h"
#include "agent/task/hooks/adoption_hook.h"
#include "agent/task/shutdown_times.h"
#include "agent/task/task_cleanup.h"
#include "agent/task/task_starter.h"
#include "base/log.h"
#include "model/status.h"

namespace drover::agent {

void TaskRecovery::recover(const std::string& task_id) {
    const auto driver = task_.driver();
    if (!driver) {
        // The plugin was removed, or its new version fails before it reports its name. The task still runs,
        // unless the machine has rebooted.
        if (task_.machine().of_earlier_boot())
            return task_.input(task_event::RecoverFailed{driver.error().message()});
        return task_.input(task_event::RecoverRefused{driver.error().message()});
    }
    (*driver)->capabilities(task_.on_strand([this, id = task_id](Result<sdk::Capabilities> capabilities) {
        if (capabilities && is_adopted(task_.record())) return guard_logs(id, *capabilities);
        send_handle(id, std::move(capabilities));
    }));
}

// Makes the logs of a task that was adopted from Nomad independent of Nomad's logmon, and then continues.
void TaskRecovery::guard_logs(const std::string& task_id, const sdk::Capabilities& capabilities) {
    auto next = task_.on_strand([this, id = task_id, able = capabilities](const Status& guarded) {
        if (!guarded)
            log::warn(kTaskLog, "an adopted task depends on Nomad's logmon",
                      {{"task_id", id}, {"error", guarded.error().message()}});
        send_handle(id, able);
    });
    run_on(task_.deps().pool, [next, context = contexts_.initial(capabilities), logs = &task_.deps().logs,
                               leftovers = task_.hook_state(kNomadLeftovers)]() mutable {
        next(guard_adopted_logs(context, leftovers, *logs));
    });
}

void TaskRecovery::send_handle(const std::string& task_id, Result<sdk::Capabilities> capabilities) {
    if (task_id != task_.record().task_id()) return;
    if (!capabilities) return task_.input(task_event::DriverLost{});
    const auto found = task_.driver();
    if (!found) return task_.input(task_event::RecoverFailed{found.error().message()});
    const auto context = contexts_.rebuild(std::move(*capabilities));
    if (!cleanup_.holds_api_socket() && api_socket_hook(*context, task_.deps().sockets))
        cleanup_.hold_api_socket(std::move(context->api_socket));
    sdk::TaskHandle handle = stored_handle(std::move(context->config));
    hooks_.restore_context(context);
    // Note the instance now, since another may have replaced it when the response arrives.
    const auto instance = (*found)->status();
    if (instance.generation == 0) return task_.input(task_event::DriverLost{});
    auto answered = task_.on_strand([this, driver = *found, instance = instance](const Status& result) {
        if (!result) return failed(*driver, instance.generation, result.error());
        plugin_crashes_ = 0;
        watch_.task_recovered();
        succeeded(*driver, instance.build);
    });
    (*found)->recover_task(std::move(handle), std::move(answered));
}

void TaskRecovery::succeeded(Driver& driver, const std::string& build) {
    const int64_t shutdown_ns = earlier_shutdown_ns();
    // The response to StartTask never arrived, so the task's address is unknown.
    const bool needs_network = task_.phase() == client::STARTING;
    // A service's prestart, poststart and poststop tasks complete too, unless they are sidecars.
    const bool can_complete =
        model::runs_to_completion(task_.alloc()->job().type()) || !task_.machine().spec().restart.on_success;
    // An exit that has already happened is the task's own result, which no later stop may override.
    const bool needs_exit = task_.machine().shutting_down() || shutdown_ns != 0 || can_complete;
    if (!needs_network && !needs_exit) return task_.input(task_event::Recovered{build});

    auto inspected =
        task_.on_strand([this, build = build, shutdown_ns](const Result<sdk::TaskStatus>& status) {
            const bool exited = status && status->state == sdk::TaskState::Exited;
            // A driver that does not know the time of the exit cannot show that it was the task's own.
            const bool before_shutdown =
                exited && status->completed_unix_ns > 0 && status->completed_unix_ns < shutdown_ns;
            // Without the systemd units, the only trace of a shutdown is the SIGTERM that init sends to all
            // processes.
            const bool terminated = exited && status->attributes.contains("shim_terminated");
            if (terminated || (shutdown_ns != 0 && !before_shutdown))
                task_.input(task_event::Interrupt{true});
            task_.input(task_event::Recovered{build, network_record(status ? status->network : std::nullopt),
                                              exited});
        });
    driver.inspect_task(task_.record().task_id(), std::move(inspected));
}

void TaskRecovery::failed(Driver& driver, uint64_t asked_generation, const Error& error) {
    if (plugin_lost(error)) {
        if (plugin_down(error)) return task_.input(task_event::DriverLost{});
        const bool timed_out = driver.status().generation == asked_generation;
        if (timed_out) return task_.input(task_event::Unreachable{error.message()});
        ++plugin_crashes_;
        if (!crashes_plugin()) return task_.input(task_event::DriverLost{});
        return task_.input(
            task_event::RecoverFailed{fmt::format("its plugin died at RecoverTask {} times in a row: {}",
                                                  std::exchange(plugin_crashes_, 0), error.message())});
    }
    const auto instance = driver.status();
    // An error counts only for the instance that returned it, so its replacement is asked as well.
    if (instance.generation != asked_generation) return task_.input(task_event::DriverLost{});
    if (error.retry() == Retry::Yes) return task_.input(task_event::Unreachable{error.message()});
    if (task_.machine().of_earlier_boot()) {
        if (earlier_shutdown_ns() != 0) task_.input(task_event::Interrupt{true});
        return task_.input(task_event::RecoverFailed{"the machine was restarted: " + error.message()});
    }
    // The build that ran the task can tell that it is gone. Another build may only be too new or too old for
    // the handle, so the task is left running.
    const auto& ran_by = task_.record().handle().plugin_build();
    const bool other_build = !ran_by.empty() && instance.build != ran_by;
    if (!other_build || error.code() == Code::NotFound)
        return task_.input(task_event::RecoverFailed{error.message()});
    watch_.task_refused_by(instance.generation);
    task_.input(task_event::RecoverRefused{error.message()});
}

void TaskRecovery::recover_to_destroy(Driver& driver, sdk::Capabilities capabilities,
                                      std::function<void(const Status&)> done) {
    const auto context = contexts_.rebuild(std::move(capabilities));
    auto answered = task_.on_strand([this, done = std::move(done)](const Status& result) {
        if (!result && outcome_unknown(result.error())) ++plugin_crashes_;
        done(result);
    });
    driver.recover_task(stored_handle(std::move(context->config)), std::move(answered));
}

// The config is not stored, so the caller rebuilds it. The driver's state is empty if the agent died before
// StartTask returned.
sdk::TaskHandle TaskRecovery::stored_handle(sdk::TaskConfig config) const {
    const auto& record = task_.record();
    sdk::TaskHandle handle;
    handle.config = std::move(config);
    handle.config.id = record.task_id();
    handle.version = record.handle().version();
    handle.state = sdk::TaskState::Running;
    handle.driver_state = record.handle().driver_state();
    return handle;
}

// Returns when the shutdown began that ended the boot in which the task ran, or 0.
int64_t TaskRecovery::earlier_shutdown_ns() const {
    return task_.machine().of_earlier_boot() ? shutdown_time(task_.record().boot_id()) : 0;
}

}  // namespace drover::agent
