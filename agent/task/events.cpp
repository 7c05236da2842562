// SPDX-License-Identifier: Apache-2.0
#include "agent/task/events.h"

#include <algorithm>

#include "base/clock.h"
#include "model/interruption.h"
#include "model/node_faults.h"
#include "proto/client/state.pb.h"

namespace drover::agent::events {
namespace {

constexpr std::string_view kDownloading = "Downloading Artifacts";

model::TaskEvent make(int64_t now_ns, std::string_view type, std::string_view display) {
    model::TaskEvent event;
    event.set_type(std::string(type));
    event.set_time(now_ns);
    event.set_display_message(std::string(display));
    return event;
}

model::TaskEvent with_message(int64_t now_ns, std::string_view type, std::string_view message) {
    auto event = make(now_ns, type, message);
    event.set_message(std::string(message));
    (*event.mutable_details())["message"] = std::string(message);
    return event;
}

std::string or_default(std::string_view text, std::string_view fallback) {
    return std::string(text.empty() ? fallback : text);
}

}  // namespace

model::TaskEvent received(int64_t now_ns) {
    return make(now_ns, "Received", "Task received by client");
}

model::TaskEvent task_setup(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, "Task Setup", message);
}

model::TaskEvent prefetch(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, "Prefetch", message);
}

model::TaskEvent setup_failure(int64_t now_ns, std::string_view error) {
    auto event = make(now_ns, "Setup Failure", or_default(error, "Task setup failed"));
    event.set_setup_error(std::string(error));
    (*event.mutable_details())["setup_error"] = std::string(error);
    return event;
}

model::TaskEvent failed_validation(int64_t now_ns, std::string_view error) {
    auto event = make(now_ns, "Failed Validation", or_default(error, "Validation of task failed"));
    event.set_validation_error(std::string(error));
    (*event.mutable_details())["validation_error"] = std::string(error);
    return event;
}

model::TaskEvent downloading_artifacts(int64_t now_ns, std::string_view progress) {
    std::string text = "Client is downloading artifacts";
    if (!progress.empty()) text += fmt::format(" ({})", progress);
    return make(now_ns, kDownloading, text);
}

model::TaskEvent failed_download(int64_t now_ns, std::string_view error) {
    auto event = make(now_ns, "Failed Artifact Download", or_default(error, "Failed to download artifacts"));
    event.set_download_error(std::string(error));
    (*event.mutable_details())["download_error"] = std::string(error);
    return event;
}

model::TaskEvent driver_failure(int64_t now_ns, std::string_view error) {
    auto event = make(now_ns, "Driver Failure", or_default(error, "Failed to start task"));
    event.set_driver_error(std::string(error));
    (*event.mutable_details())["driver_error"] = std::string(error);
    return event;
}

model::TaskEvent driver_message(int64_t now_ns, std::string_view message) {
    auto event = make(now_ns, "Driver", message);
    event.set_driver_message(std::string(message));
    (*event.mutable_details())["driver_message"] = std::string(message);
    return event;
}

model::TaskEvent started(int64_t now_ns) {
    return make(now_ns, "Started", "Task started by client");
}

model::TaskEvent terminated(int64_t now_ns, const client::ExitResult& exit) {
    const std::string message = exit.error().empty() && exit.oom_killed() ? "OOM Killed" : exit.error();
    std::string text = fmt::format("Exit Code: {}", exit.exit_code());
    if (exit.signal() != 0) text += fmt::format(", Signal: {}", exit.signal());
    if (!message.empty()) text += fmt::format(", Exit Message: \"{}\"", message);
    // With only an error, the code is unknown. The fields still hold 0, because API clients expect a number.
    if (!exit.error().empty() && exit.exit_code() == 0 && exit.signal() == 0)
        text = fmt::format("{} (no exit code)", message);
    auto event = make(now_ns, "Terminated", text);
    event.set_exit_code(exit.exit_code());
    event.set_signal(exit.signal());
    if (!message.empty()) event.set_message(message);
    auto& details = *event.mutable_details();
    details["exit_code"] = fmt::format("{}", exit.exit_code());
    details["signal"] = fmt::format("{}", exit.signal());
    details["oom_killed"] = exit.oom_killed() ? "true" : "false";
    if (!message.empty()) details["exit_message"] = message;
    return event;
}

model::TaskEvent restarting(int64_t now_ns, int64_t delay_ns, std::string_view reason) {
    std::string text = fmt::format("Task restarting in {}", format_duration(delay_ns));
    if (!reason.empty() && reason != "Restart within policy") text = fmt::format("{} - {}", reason, text);
    auto event = make(now_ns, "Restarting", text);
    event.set_start_delay(delay_ns);
    event.set_restart_reason(std::string(reason));
    (*event.mutable_details())["start_delay"] = fmt::format("{}", delay_ns);
    (*event.mutable_details())["restart_reason"] = std::string(reason);
    return event;
}

model::TaskEvent not_restarting(int64_t now_ns, std::string_view reason) {
    auto event = make(now_ns, "Not Restarting", or_default(reason, "Task exceeded restart policy"));
    event.set_restart_reason(std::string(reason));
    event.set_fails_task(true);
    (*event.mutable_details())["restart_reason"] = std::string(reason);
    (*event.mutable_details())["fails_task"] = "true";
    return event;
}

model::TaskEvent restart_signaled(int64_t now_ns, std::string_view reason) {
    auto event = make(now_ns, "Restart Signaled", or_default(reason, "Task signaled to restart"));
    event.set_restart_reason(std::string(reason));
    (*event.mutable_details())["restart_reason"] = std::string(reason);
    return event;
}

model::TaskEvent interrupted(int64_t now_ns, bool requeue) {
    return make(now_ns, model::kEventInterrupted,
                requeue ? "The node is shutting down; the task starts again when the node returns"
                        : "The node is shutting down");
}

model::TaskEvent requeued_in_place(int64_t now_ns) {
    return make(now_ns, "Requeued",
                "Unless the allocation is replaced first, the next attempt starts in it, with its files and "
                "a new time limit");
}

model::TaskEvent pausing(int64_t now_ns, std::string_view message) {
    return make(now_ns, "Pausing", message);
}

model::TaskEvent resuming(int64_t now_ns, std::string_view message) {
    return make(now_ns, "Running", message);
}

model::TaskEvent signaling(int64_t now_ns, std::string_view signal, std::string_view reason) {
    std::string text =
        signal.empty() ? "Task being sent a signal" : fmt::format("Task being sent signal {}", signal);
    if (!reason.empty()) text += fmt::format(": {}", reason);
    auto event = make(now_ns, "Signaling", text);
    event.set_task_signal(std::string(signal));
    event.set_task_signal_reason(std::string(reason));
    (*event.mutable_details())["task_signal"] = std::string(signal);
    (*event.mutable_details())["task_signal_reason"] = std::string(reason);
    return event;
}

model::TaskEvent killing(int64_t now_ns, std::string_view reason, int64_t timeout_ns) {
    std::string text(reason);
    if (text.empty()) {
        text = timeout_ns > 0 ? fmt::format("Sent interrupt. Waiting {} before force killing",
                                            format_duration(timeout_ns))
                              : "Sent interrupt";
    }
    auto event = make(now_ns, "Killing", text);
    event.set_kill_reason(std::string(reason));
    event.set_kill_timeout(timeout_ns);
    if (!reason.empty()) (*event.mutable_details())["kill_reason"] = std::string(reason);
    if (timeout_ns > 0) (*event.mutable_details())["kill_timeout"] = format_duration(timeout_ns);
    return event;
}

model::TaskEvent killed(int64_t now_ns, std::string_view error) {
    auto event = make(now_ns, "Killed", or_default(error, "Task successfully killed"));
    if (!error.empty()) {
        event.set_kill_error(std::string(error));
        (*event.mutable_details())["kill_error"] = std::string(error);
    }
    return event;
}

model::TaskEvent sibling_failed(int64_t now_ns, std::string_view sibling) {
    auto event = make(now_ns, "Sibling Task Failed", fmt::format("Task's sibling \"{}\" failed", sibling));
    event.set_failed_sibling(std::string(sibling));
    (*event.mutable_details())["failed_sibling"] = std::string(sibling);
    return event;
}

model::TaskEvent leader_dead(int64_t now_ns) {
    return make(now_ns, "Leader Task Dead", "Leader Task in Group dead");
}

model::TaskEvent main_dead(int64_t now_ns) {
    return make(now_ns, "Main Tasks Dead", "Main tasks in the group died");
}

model::TaskEvent reconnected(int64_t now_ns) {
    return make(now_ns, "Reconnected", "Client reconnected");
}

model::TaskEvent cut_off(int64_t now_ns, int64_t silent_ns) {
    return make(
        now_ns, "Disconnected",
        fmt::format("No server has answered for {} (stop_on_client_after)", format_duration(silent_ns)));
}

model::TaskEvent restore_failed(int64_t now_ns, std::string_view why) {
    return with_message(
        now_ns, "Failed Restoring Task",
        fmt::format("failed to restore task; will not run until server is contacted: {}", why));
}

model::TaskEvent left_alone(int64_t now_ns, std::string_view why) {
    return with_message(
        now_ns, "Failed Restoring Task",
        fmt::format("the driver's new plugin cannot take over the task, which is left as it is: {}", why));
}

model::TaskEvent waiting_shutdown_delay(int64_t now_ns, int64_t delay_ns) {
    return make(
        now_ns, "Waiting for shutdown delay",
        fmt::format("Waiting for shutdown_delay of {} before killing the task.", format_duration(delay_ns)));
}

model::TaskEvent skipping_shutdown_delay(int64_t now_ns, int64_t delay_ns) {
    return make(
        now_ns, "Skipping shutdown delay",
        fmt::format("Skipping shutdown_delay of {} before killing the task.", format_duration(delay_ns)));
}

model::TaskEvent alloc_unhealthy(int64_t now_ns, std::string_view why) {
    return with_message(now_ns, "Alloc Unhealthy", why);
}

model::TaskEvent about_template(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, "Template", message);
}

model::TaskEvent hook_message(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, "Task hook message", message);
}

model::TaskEvent leader_unreachable(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, model::kLeaderUnreachableEvent, message);
}

model::TaskEvent hook_failed(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, "Task hook failed", message);
}

model::TaskEvent device_failed(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, "Device Failed", message);
}

model::TaskEvent as_interruption(model::TaskEvent event) {
    event.set_fails_task(true);
    (*event.mutable_details())[std::string(model::kInterruptedDetail)] = "true";
    return event;
}

model::TaskEvent as_device_fault(model::TaskEvent event, bool batch) {
    (*event.mutable_details())[model::kDeviceFaultDetail] = "true";
    return batch ? as_interruption(event) : event;
}

model::TaskEvent as_node_fault(model::TaskEvent event) {
    (*event.mutable_details())[kNodeFaultDetail] = "true";
    return event;
}

model::TaskEvent node_not_prepared(int64_t now_ns) {
    return as_node_fault(with_message(now_ns, "Node Fault", "The node could not prepare the allocation"));
}

model::TaskEvent node_check_failed(int64_t now_ns) {
    auto event = with_message(now_ns, "Node Fault", "The node's check failed afterwards; see drover health");
    (*event.mutable_details())[kCheckFailedDetail] = "true";
    return event;
}

model::TaskEvent not_requeued(int64_t now_ns, std::string_view cause) {
    return as_interruption(
        not_restarting(now_ns, fmt::format("{}, so the group's requeue setting applies", cause)));
}

model::TaskEvent as_shutdown(model::TaskEvent event) {
    (*event.mutable_details())[std::string(model::kShutdownDetail)] = "true";
    return event;
}

model::TaskEvent stop_cut_short(int64_t now_ns, int64_t timeout_ns) {
    const auto reason = timeout_ns == 0 ? std::string("The stop was forced")
                                        : fmt::format("The node's urgent_stop_timeout of {} has passed",
                                                      format_duration(timeout_ns));
    return with_message(now_ns, "Stop Cut Short", reason + "; skipping shutdown delays and poststop tasks");
}

model::TaskEvent out_of_memory(int64_t now_ns, uint64_t kills, bool node_out_of_memory) {
    auto event = with_message(
        now_ns, "Out of Memory",
        fmt::format("The kernel killed {} of the task's processes {}", kills,
                    node_out_of_memory
                        ? "because the node ran out of memory; tasks that exceed resources.memory go first"
                        : "for lack of memory; raise resources.memory if it needs more"));
    (*event.mutable_details())[kOomKillsDetail] = std::to_string(kills);
    return event;
}

model::TaskEvent disk_exceeded(int64_t now_ns, std::string_view message) {
    return with_message(now_ns, "Disk Resources Exceeded", message);
}

void redact(model::TaskEvent& event, const std::function<std::string(std::string_view)>& filter) {
    static constexpr std::string_view kFixed[] = {
        "type",         "display_message", "exit_code",      "signal",
        "oom_killed",   kOomKillsDetail,   "start_delay",    "fails_task",
        "kill_timeout", "task_signal",     "failed_sibling", model::kInterruptedDetail};
    const auto fixed = [](std::string_view name) { return std::ranges::count(kFixed, name) > 0; };
    bool found = false;
    const auto filtered = [&](const std::string& text) {
        auto clean = filter(text);
        found |= clean != text;
        return clean;
    };
    const auto* reflection = event.GetReflection();
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    reflection->ListFields(event, &fields);
    for (const auto* field : fields)
        if (field->type() == google::protobuf::FieldDescriptor::TYPE_STRING && !fixed(field->name()))
            reflection->SetString(&event, field, filtered(reflection->GetString(event, field)));
    for (auto& [name, value] : *event.mutable_details())
        if (!fixed(name)) value = filtered(value);
    // The display message repeats the other fields, except for a download's progress.
    if (found || event.type() == kDownloading) event.set_display_message(filter(event.display_message()));
}

void append(model::TaskState& state, model::TaskEvent event) {
    if (event.fails_task()) state.set_failed(true);
    if (event.type() == "Restarting") {
        state.set_restarts(state.restarts() + 1);
        state.set_last_restart(event.time());
    }
    // How far a download is: what it says anew takes the place of what it said.
    if (event.type() == kDownloading && state.events_size() > 0 &&
        state.events().rbegin()->type() == kDownloading) {
        *state.mutable_events()->rbegin() = std::move(event);
        return;
    }
    while (state.events_size() >= kEventsPerTaskMax) state.mutable_events()->DeleteSubrange(0, 1);
    *state.add_events() = std::move(event);
}

}  // namespace drover::agent::events
