// SPDX-License-Identifier: Apache-2.0
// TaskRunner's way back to a task that runs: after the death of the agent or of the plugin, and after an upgrade.
#include <boost/asio/thread_pool.hpp>

#include "agent/integrations/common/tokens.h"
#include "agent/task/adopted.h"
#include "agent/task/hooks/adoption_hook.h"
#include "agent/task/hooks/user_hook.h"
#include "agent/task/reserved_devices.h"
#include "agent/task/shutdown_times.h"
#include "agent/task/start_environment.h"
#include "agent/task/task_reaper.h"
#include "agent/task/task_runner.h"
#include "base/log.h"
#include "model/status.h"

namespace drover::agent {

// Takes over a copy that no record names, as after the loss of the state file, instead of starting another.
void TaskRunner::find_earlier_copy(sdk::Capabilities capabilities) {
    // A driver that cannot list its tasks delays only those that the servers have heard of before.
    const bool may_exist = record().task_id().empty() && alloc_->task_states().contains(name_);
    deps_.reaper->claim(
        {task_->driver(), alloc_->id(), name_, may_exist},
        on_strand([can = std::move(capabilities)](TaskRunner& self, Result<std::string> task_id) {
            if (!task_id) return self.input(task_event::Unreachable{task_id.error().message()});
            self.hooks_left_ |= !task_id->empty();
            self.input(task_event::Listed{*task_id});
            if (task_id->empty()) self.await_start_permit(can);
        }));
}

void TaskRunner::update_reaper() {
    std::optional<PluginProblem> problem;
    if (const auto& failing = machine_->problem()) {
        problem.emplace();
        problem->set_kind(record().phase() == client::EXITED ? PluginProblem::TASK_NOT_REMOVED
                                                             : PluginProblem::TASK_UNREACHABLE);
        problem->set_plugin(task_->driver());
        problem->set_alloc_id(alloc_->id());
        problem->set_task(name_);
        problem->set_error(failing->error);
        problem->set_since(failing->since_ns);
    }
    deps_.reaper->track(alloc_->id(), name_, machine_->holds_instance() ? record().task_id() : "",
                        std::move(problem));
}

void TaskRunner::perform(const task_action::RecoverTask& action) {
    auto found = driver();
    if (!found) {
        // Its plugin was removed, or its new version does not get as far as its name.
        if (!machine_->of_earlier_boot()) return input(task_event::RecoverRefused{found.error().message()});
        return input(task_event::RecoverFailed{found.error().message()});
    }
    (*found)->capabilities(
        on_strand([task_id = action.task_id](TaskRunner& self, Result<sdk::Capabilities> result) {
            if (!result || !is_adopted(self.record())) return self.recover_with(task_id, std::move(result));
            auto next = self.on_strand([task_id, able = *result](TaskRunner& runner, const Status& guarded) {
                if (!guarded)
                    log::warn(kTaskLog, "an adopted task depends on Nomad's logmon",
                              {{"task_id", task_id}, {"error", guarded.error().message()}});
                runner.recover_with(task_id, able);
            });
            run_on(self.deps_.pool, [next, context = self.make_context(*result), logs = &self.deps_.logs,
                                     leftovers = self.hook_state(kNomadLeftovers)]() mutable {
                next(guard_adopted_logs(context, leftovers, *logs));
            });
        }));
}

// What the hooks made before the start, once more.
std::shared_ptr<TaskContext> TaskRunner::context_of_running(sdk::Capabilities capabilities) const {
    auto context = std::make_shared<TaskContext>(make_context(std::move(capabilities)));
    restore_users(*this, *context);
    for (const auto& hook : deps_.hooks) {
        if (!hook.again_to_recover) continue;
        if (auto status = hook.run(*context); !status)
            log::debug(kTaskLog, "cannot rebuild the config of a running task",
                       {{"error", status.error().message()}});
    }
    context->add_devices(from_record(machine_->record().devices()));
    restore_start_environment(deps_.tokens->secrets(), *context);
    return context;
}

// The config is made anew; what belongs to the driver is in driver_state, empty when the agent died before it
// had it.
sdk::TaskHandle TaskRunner::stored_handle(sdk::TaskConfig config) const {
    sdk::TaskHandle handle;
    handle.config = std::move(config);
    handle.config.id = record().task_id();
    handle.version = record().handle().version();
    handle.state = sdk::TaskState::Running;
    handle.driver_state = record().handle().driver_state();
    return handle;
}

void TaskRunner::recover_with(const std::string& task_id, Result<sdk::Capabilities> capabilities) {
    if (task_id != record().task_id()) return;
    if (!capabilities) return input(task_event::DriverLost{});
    auto found = driver();
    if (!found) return input(task_event::RecoverFailed{found.error().message()});
    const auto context = context_of_running(std::move(*capabilities));
    if (!api_socket_ && api_socket_hook(*context, deps_.sockets))
        api_socket_ = std::move(context->api_socket);
    sdk::TaskHandle handle = stored_handle(std::move(context->config));
    if (!hooks_ || hooks_->any()) hook_context_ = context;
    const auto instance = (*found)->status();  // another one may have its place when the answer comes
    // Lost meanwhile; who is asked must be known, to be blamed.
    if (instance.generation == 0) return input(task_event::DriverLost{});
    auto answered = on_strand([driver = *found, instance](TaskRunner& self, Result<void> result) {
        if (!result) return self.recover_failed(*driver, instance.generation, result.error());
        self.connect_tries_ = self.recover_deaths_ = 0;
        self.absence_told_ = false;
        self.finish_recovery(*driver, instance.build);
    });
    (*found)->recover_task(std::move(handle), std::move(answered));
}

// Returns when the shutdown began that ended the boot in which the task ran, or 0.
int64_t TaskRunner::earlier_shutdown_ns() const {
    return machine_->of_earlier_boot() ? shutdown_time(record().boot_id()) : 0;
}

// Inspects the task in two cases. If the response to StartTask never arrived, the task's address is needed.
// For a batch task, and around a shutdown, it matters whether the task has already exited.
void TaskRunner::finish_recovery(Driver& driver, const std::string& build) {
    const int64_t shutdown_ns = earlier_shutdown_ns();
    if (record().phase() != client::STARTING && !machine_->shutting_down() && shutdown_ns == 0 &&
        !model::runs_to_completion(alloc_->job().type()))
        return input(task_event::Recovered{build});
    auto answered = on_strand([build, shutdown_ns](TaskRunner& self, Result<sdk::TaskStatus> status) {
        const bool exited = status && status->state == sdk::TaskState::Exited;
        // A driver that does not know the time of the exit cannot show that it was the task's own.
        const bool before_shutdown =
            exited && status->completed_unix_ns > 0 && status->completed_unix_ns < shutdown_ns;
        // Without the systemd units, the only trace of a shutdown is the SIGTERM that init sends to all
        // processes.
        const bool terminated = exited && status->attributes.contains("shim_terminated");
        if (terminated || (shutdown_ns != 0 && !before_shutdown)) self.input(task_event::Interrupt{true});
        self.input(
            task_event::Recovered{build, network_record(status ? status->network : std::nullopt), exited});
    });
    driver.inspect_task(machine_->record().task_id(), std::move(answered));
}

client::NetworkOverride TaskRunner::network_record(const std::optional<sdk::DriverNetwork>& network) {
    client::NetworkOverride record;
    if (!network) return record;
    record.mutable_port_map()->insert(network->port_map.begin(), network->port_map.end());
    record.set_addr(network->address);
    record.set_auto_advertise(network->auto_advertise);
    return record;
}

// The executable that ran it knows best; another one that fails may only be too new or too old for the
// handle.
void TaskRunner::recover_failed(Driver& driver, uint64_t asked, const Error& error) {
    if (plugin_lost(error)) {
        if (plugin_down(error)) return input(task_event::DriverLost{});
        const bool timed_out = driver.status().generation == asked;
        if (timed_out) return input(task_event::Unreachable{error.message()});
        if (++recover_deaths_ < kRecoverDeathsMax) return input(task_event::DriverLost{});
        return input(
            task_event::RecoverFailed{fmt::format("its plugin died at RecoverTask {} times in a row: {}",
                                                  std::exchange(recover_deaths_, 0), error.message())});
    }
    const auto status = driver.status();
    // Replaced meanwhile: a refusal counts for the executable that gave it, so the next one is asked as well.
    if (status.generation != asked) return input(task_event::DriverLost{});
    if (error.retry() == Retry::Yes) return input(task_event::Unreachable{error.message()});
    if (machine_->of_earlier_boot()) {
        if (earlier_shutdown_ns() != 0) input(task_event::Interrupt{true});
        return input(task_event::RecoverFailed{"the machine was restarted: " + error.message()});
    }
    const auto& ran_by = machine_->record().handle().plugin_build();
    if (ran_by.empty() || status.build == ran_by || error.code() == Code::NotFound)
        return input(task_event::RecoverFailed{error.message()});
    refused_by_ = status.generation;
    input(task_event::RecoverRefused{error.message()});
}

}  // namespace drover::agent
