// SPDX-License-Identifier: Apache-2.0
// Task events with Nomad's types, details and display messages. Pure; the time comes with the call. Each
// function makes one complete event, so that no other file knows the wording.
#pragma once
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::model {
class TaskEvent;
class TaskState;
}  // namespace drover::model
namespace drover::client {
class ExitResult;
}

namespace drover::agent::events {

inline constexpr int kEventsPerTaskMax = 10;

model::TaskEvent received(int64_t now_ns);
model::TaskEvent task_setup(int64_t now_ns, std::string_view message);
model::TaskEvent prefetch(int64_t now_ns, std::string_view message);
model::TaskEvent setup_failure(int64_t now_ns, std::string_view error);
model::TaskEvent failed_validation(int64_t now_ns, std::string_view error);
model::TaskEvent downloading_artifacts(int64_t now_ns, std::string_view progress);
model::TaskEvent failed_download(int64_t now_ns, std::string_view error);
model::TaskEvent driver_failure(int64_t now_ns, std::string_view error);
model::TaskEvent driver_message(int64_t now_ns, std::string_view message);
model::TaskEvent started(int64_t now_ns);
model::TaskEvent terminated(int64_t now_ns, const client::ExitResult& exit);
inline constexpr const char* kOomKillsDetail = "oom_kills";
model::TaskEvent out_of_memory(int64_t now_ns, uint64_t kills, bool node_out_of_memory);
model::TaskEvent restarting(int64_t now_ns, int64_t delay_ns, std::string_view reason);
model::TaskEvent not_restarting(int64_t now_ns, std::string_view reason);
model::TaskEvent restart_signaled(int64_t now_ns, std::string_view reason);
model::TaskEvent interrupted(int64_t now_ns, bool requeue);
model::TaskEvent requeued_in_place(int64_t now_ns);
model::TaskEvent pausing(int64_t now_ns, std::string_view message);
model::TaskEvent resuming(int64_t now_ns, std::string_view message);
model::TaskEvent signaling(int64_t now_ns, std::string_view signal, std::string_view reason);
model::TaskEvent killing(int64_t now_ns, std::string_view reason, int64_t timeout_ns);
model::TaskEvent killed(int64_t now_ns, std::string_view error);
model::TaskEvent sibling_failed(int64_t now_ns, std::string_view sibling);
model::TaskEvent leader_dead(int64_t now_ns);
model::TaskEvent main_dead(int64_t now_ns);
model::TaskEvent reconnected(int64_t now_ns);
model::TaskEvent cut_off(int64_t now_ns, int64_t silent_ns);  // fails the task
model::TaskEvent restore_failed(int64_t now_ns, std::string_view why);
model::TaskEvent left_alone(int64_t now_ns, std::string_view why);
model::TaskEvent waiting_shutdown_delay(int64_t now_ns, int64_t delay_ns);
model::TaskEvent skipping_shutdown_delay(int64_t now_ns, int64_t delay_ns);
model::TaskEvent alloc_unhealthy(int64_t now_ns, std::string_view why);
model::TaskEvent about_template(int64_t now_ns, std::string_view message);
model::TaskEvent hook_message(int64_t now_ns, std::string_view message);
model::TaskEvent hook_failed(int64_t now_ns, std::string_view message);
model::TaskEvent leader_unreachable(int64_t now_ns, std::string_view message);
model::TaskEvent device_failed(int64_t now_ns, std::string_view message);
// Marks the event as the reason why a batch task failed through no fault of its own.
model::TaskEvent as_interruption(model::TaskEvent event);
// Marks a failure that a device caused. For a batch task, that is an interruption.
model::TaskEvent as_device_fault(model::TaskEvent event, bool batch);
// Keys in an event's details: the node kept the task from starting, or its check failed after the task.
inline constexpr const char* kNodeFaultDetail = "node_fault";
inline constexpr const char* kCheckFailedDetail = "node_check_failed";
model::TaskEvent as_node_fault(model::TaskEvent event);
model::TaskEvent node_not_prepared(int64_t now_ns);  // a node fault; the allocation's error follows
model::TaskEvent node_check_failed(int64_t now_ns);
inline std::string unwritable_state(const std::string& fault) {
    return "the node cannot write its state: " + fault;
}
// Returns false for an error of the node's own setup steps that the job has caused after all.
inline bool is_node_error(const Error& error) {
    return error.code() != Code::InvalidArgument && error.code() != Code::PermissionDenied;
}
model::TaskEvent not_requeued(int64_t now_ns, std::string_view cause);  // an interruption
model::TaskEvent as_shutdown(model::TaskEvent event);  // marks a shutdown that ends the allocation
model::TaskEvent stop_cut_short(int64_t now_ns, int64_t timeout_ns);  // 0 for a forced stop
model::TaskEvent disk_exceeded(int64_t now_ns, std::string_view message);

// Appends to the state's list, dropping the oldest above the limit; does what an event implies (restart
// counts, "fails the task").
void append(model::TaskState& state, model::TaskEvent event);

// Passes the event's texts through `filter`. Fixed texts and numbers stay: a gap in one would reveal the
// secret.
void redact(model::TaskEvent& event, const std::function<std::string(std::string_view)>& filter);

}  // namespace drover::agent::events
