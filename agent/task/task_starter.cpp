// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_starter.h"

#include <fcntl.h>
#include <unistd.h>

#include <boost/asio/thread_pool.hpp>

#include "agent/common/failpoint.h"
#include "agent/devices/device_manager.h"
#include "agent/integrations/common/tokens.h"
#include "agent/logs/logd_client.h"
#include "agent/task/driver_watch.h"
#include "agent/task/events.h"
#include "agent/task/reserved_devices.h"
#include "agent/task/start_environment.h"
#include "agent/task/start_limiter.h"
#include "agent/task/task_cleanup.h"
#include "agent/task/task_cores.h"
#include "agent/task/task_reaper.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

model::TaskEvent driver_unavailable(const Error& error) {
    return events::as_node_fault(events::driver_failure(unix_now(), error.message()));
}

// Returns "" if nothing was written since the given time.
Result<std::string> last_stderr_line(const AllocDir& dir, const std::string& task, int64_t since_ns) {
    constexpr uint64_t kLineBytesMax = 400;
    constexpr int64_t kTimestampLagNs = 20 * kMillisecond;  // files get their times from a coarse clock
    const std::string prefix = task + ".stderr.";
    DROVER_TRY(const auto logs, dir.open_logs());
    DROVER_TRY(const auto names, logs.list());
    uint64_t newest = 0;
    for (const auto& name : names)
        if (name.starts_with(prefix))
            newest = std::max(newest, parse_uint(name.substr(prefix.size())).value_or(0));
    DROVER_TRY(const auto file, logs.find(prefix + std::to_string(newest)));
    DROVER_TRY(const auto fd, file.open(O_RDONLY));
    std::string tail(std::min(file.size, kLineBytesMax), '\0');
    if (file.modified_ns + kTimestampLagNs < since_ns ||
        ::pread(fd.get(), tail.data(), tail.size(), static_cast<off_t>(file.size - tail.size())) !=
            std::ssize(tail))
        return std::string();
    const std::string_view text = trim(tail);
    return valid_utf8(std::string(text.substr(text.rfind('\n') + 1)));
}

}  // namespace

client::NetworkOverride network_record(const std::optional<sdk::DriverNetwork>& network) {
    client::NetworkOverride record;
    if (!network) return record;
    record.mutable_port_map()->insert(network->port_map.begin(), network->port_map.end());
    record.set_addr(network->address);
    record.set_auto_advertise(network->auto_advertise);
    return record;
}

TaskStarter::TaskStarter(ManagedTask& task, StartCheck start_check, TaskContextBuilder& contexts,
                         TaskHooks& hooks, TaskCleanup& cleanup, TaskCores& cores, DriverWatch& watch)
    : task_(task),
      start_check_(std::move(start_check)),
      contexts_(contexts),
      hooks_(hooks),
      cleanup_(cleanup),
      cores_(cores),
      watch_(watch),
      progress_(task, hooks) {}

// ---- setup

void TaskStarter::set_up() {
    progress_.wait_for("the allocation's network and volumes");
    if (cleanup_.releasing()) return cleanup_.after_release([this] { set_up(); });
    cleanup_.set_logs_drained(false);
    start_check_(task_.on_strand([this](const Status& ready) {
        if (ready) return ask_capabilities();
        setup_failed(events::setup_failure(unix_now(), ready.error().message()), Retry::Yes);
    }));
}

void TaskStarter::ask_capabilities() {
    progress_.wait_for("the driver to respond");
    const auto driver = task_.driver();
    if (!driver) return setup_failed(driver_unavailable(driver.error()), Retry::No);
    (*driver)->capabilities(task_.on_strand([this](Result<sdk::Capabilities> capabilities) {
        if (capabilities) return find_earlier_copy(std::move(*capabilities));
        const Error& error = capabilities.error();
        setup_failed(driver_unavailable(error), plugin_lost(error) ? Retry::Yes : error.retry());
    }));
}

// Takes over a copy that no record names, as after the loss of the state file, instead of starting another.
void TaskStarter::find_earlier_copy(sdk::Capabilities capabilities) {
    const auto& alloc = *task_.alloc();
    // A driver that cannot list its tasks delays only those that the servers have heard of before.
    const bool may_exist = task_.record().task_id().empty() && alloc.task_states().contains(task_.name());
    auto listed =
        task_.on_strand([this, capabilities = std::move(capabilities)](const Result<std::string>& task_id) {
            if (!task_id) return task_.input(task_event::Unreachable{task_id.error().message()});
            if (!task_id->empty()) hooks_.mark_begun();
            task_.input(task_event::Listed{*task_id});
            if (task_id->empty()) await_permit(capabilities);
        });
    task_.deps().reaper->claim({task_.task().driver(), alloc.id(), task_.name(), may_exist},
                               std::move(listed));
}

void TaskStarter::await_permit(sdk::Capabilities capabilities) {
    progress_.wait_for("other tasks on the node to start");
    task_.deps().start_limiter->take(
        task_.on_strand([this, capabilities = std::move(capabilities)](StartLimiter::Permit permit) {
            permit_ = std::move(permit);
            run_hooks(capabilities);
        }));
}

void TaskStarter::run_hooks(sdk::Capabilities capabilities) {
    if (const Status leased = contexts_.lease_user(capabilities); !leased)
        return setup_failed(events::setup_failure(unix_now(), leased.error().message()), Retry::Yes);
    hooks_.prestart(std::move(capabilities), [this](size_t row, const Status& status) {
        if (!status) return hook_failed(task_.deps().hooks[row], status.error());
        for (const auto& notice : std::exchange(hooks_.context()->notices, {}))
            task_.emit_event(events::task_setup(unix_now(), notice));
        decode_config();
    });
}

void TaskStarter::hook_failed(const Hook& hook, const Error& error) {
    if (hook.failure == HookFailure::Download)
        return setup_failed(events::failed_download(unix_now(), error.message()), error.retry());
    const auto message = fmt::format("failed to setup task: {}: {}", hook.name, error.message());
    if (error.detail<UnhealthyDevice>())
        return setup_failed(events::as_device_fault(events::setup_failure(unix_now(), message),
                                                    model::runs_to_completion(task_.alloc()->job().type())),
                            Retry::No);
    if (hook.failure == HookFailure::Node && events::is_node_error(error))
        return setup_failed(events::as_node_fault(events::setup_failure(unix_now(), message)), error.retry());
    setup_failed(hook.failure == HookFailure::Validation ? events::failed_validation(unix_now(), message)
                                                         : events::setup_failure(unix_now(), message),
                 error.retry());
}

void TaskStarter::decode_config() {
    progress_.wait_for("the driver to respond");
    const auto driver = task_.driver();
    if (!driver) return setup_failed(driver_unavailable(driver.error()), Retry::No);
    const auto context = hooks_.context();
    auto config = std::shared_ptr<const model::MapValue>(task_.alloc(), &task_.task().config());
    if (context->driver_config) config = std::move(context->driver_config);
    auto decoded = task_.on_strand([this, context](Result<std::string> result) {
        if (!result) {
            const Error& error = result.error();
            if (plugin_lost(error)) return setup_failed(driver_unavailable(error), Retry::Yes);
            return setup_failed(events::failed_validation(unix_now(), error.message()), Retry::No);
        }
        save_start_environment(task_.deps().tokens->secrets(), *context);
        cleanup_.hold_api_socket(std::move(context->api_socket));
        config_ = std::move(context->config);
        config_.msgpack_driver_config = std::move(*result);
        hooks_.drop_unused_context();
        task_.input(task_event::SetupDone{to_record(context->devices), context->dynamic_user});
    });
    (*driver)->decode_config(
        config, [context] { return hcl_variables(context->env); }, std::move(decoded));
}

void TaskStarter::setup_failed(model::TaskEvent event, Retry retry) {
    if (task_.deps().store.fault().empty())
        return task_.input(task_event::SetupFailed{std::move(event), retry});
    // Whichever step has failed, the broken disk may be the cause, and no other attempt could start here.
    event = events::as_node_fault(std::move(event));
    if (model::runs_to_completion(task_.alloc()->job().type()))
        event = events::as_interruption(std::move(event));
    task_.input(task_event::SetupFailed{std::move(event), Retry::No});
}

// ---- start

void TaskStarter::start(const std::string& task_id) {
    progress_.wait_for("the driver to start the task");
    const auto driver = task_.driver();
    cleanup_.set_logs_drained(true);  // if the task does start, its logs are flushed after its exit
    if (!driver) return task_.input(task_event::StartFailed{driver.error().message(), Retry::No, false});
    // The stop arrived while the task's ID was being stored.
    if (task_.stop_request().kills())
        return task_.input(task_event::StartFailed{"the task was stopped", Retry::No, false});
    if (const auto fault = task_.deps().store.fault(); !fault.empty())  // the ID may not be stored
        return task_.input(task_event::StartFailed{events::unwritable_state(fault), Retry::No, false,
                                                   model::runs_to_completion(task_.alloc()->job().type())});
    config_.id = task_id;
    watch_.reset_backoff();
    if (const auto& given = config_.resources.linux_resources; given.cpuset_cpus.empty())
        cores_.starts_on(given.shared_cpus);
    (*driver)->start_task(config_,
                          task_.on_strand([this, id = task_id](const Result<sdk::StartedTask>& result) {
                              start_answered(id, result);
                          }));
    failpoint("start_sent");
}

void TaskStarter::start_answered(const std::string& task_id, const Result<sdk::StartedTask>& result) {
    // A forced stop does not wait for the start, so the machine may have moved on.
    const bool awaited = task_.phase() == client::STARTING && task_.record().task_id() == task_id;
    if (!awaited) {
        if (result) reap_late_start(task_id);
        return;
    }
    if (!result) {
        if (outcome_unknown(result.error())) return task_.input(task_event::StartUnknown{});
        return start_failed(result.error());
    }
    task_event::Started started;
    started.handle.set_driver(task_.task().driver());
    started.handle.set_version(result->handle.version);
    started.handle.set_driver_state(result->handle.driver_state);
    if (const auto driver = task_.driver()) started.handle.set_plugin_build((*driver)->status().build);
    started.network = network_record(result->network);
    task_.input(started);
}

// A launcher's stderr goes to the task's log, so only the agent can add its last line to the error.
void TaskStarter::start_failed(const Error& error) {
    const bool down = plugin_down(error);
    task_event::StartFailed failed{error.message(), down ? Retry::Yes : error.retry(), !down};
    failed.driver_unhealthy = error.detail<UnhealthyDriver>() != nullptr;
    // The shim's words, in every release of the SDK.
    if (failed.error.find(" exited with code ") == std::string::npos) return task_.input(failed);
    auto report =
        task_.on_strand([this, id = task_.record().task_id()](const task_event::StartFailed& event) {
            if (task_.record().task_id() == id) task_.input(event);
        });
    const TaskDeps& deps = task_.deps();
    run_on(deps.end_pool,
           [failed, report, logs = &deps.logs, task = task_.name(), since_ns = progress_.since_ns(),
            id = task_.alloc()->id(), root = deps.client.alloc_dir()]() mutable {
               static_cast<void>(logs->flush(fmt::format("{}/{}/stderr", id, task), kSecond));
               const auto line = last_stderr_line(AllocDir(root, id), task, since_ns).value_or("");
               if (failed.error.find(line) == std::string::npos) failed.error += ": " + line;
               report(failed);
           });
}

// The driver may not have known the task yet when it was asked to destroy it.
void TaskStarter::reap_late_start(const std::string& task_id) const {
    const TaskDeps& deps = task_.deps();
    run_on(deps.end_pool, [reaper = deps.reaper.get(), driver = task_.task().driver(), id = task_id] {
        reaper->abandon(driver, id, "it started after a forced stop");
    });
}

// If the driver cannot cancel a start, the task is stopped as soon as it runs.
void TaskStarter::cancel(const task_action::StopStart& action) {
    if (const auto driver = task_.driver())
        (*driver)->cancel_start(action.task_id, action.timeout_ns, action.signal);
}

void TaskStarter::finish() {
    permit_.reset();
    progress_.finish();
}

}  // namespace drover::agent
