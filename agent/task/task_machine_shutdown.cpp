// SPDX-License-Identifier: Apache-2.0
// TaskMachine during its node's shutdown. An interrupted task goes back to WAITING without consulting its
// restart policy, and the next agent starts it in lifecycle order. With `requeue = false`, it fails instead.
#include "agent/task/events.h"
#include "agent/task/task_machine.h"
#include "model/status.h"

namespace drover::agent {

// A recovered instance that has already exited stays in RUNNING until WaitTask reports its exit.
bool TaskMachine::may_be_running() const {
    return holds_instance() && record_.phase() != client::EXITED && !exited_earlier_;
}

bool TaskMachine::interruptible() const {
    return may_be_running() && !stop_is_final();
}

void TaskMachine::on(const task_event::NodeShutdown&) {
    shutting_down_ = true;
    exited_earlier_ = exited_earlier_ || record_.phase() == client::EXITED || record_.phase() == client::LOST;
    if (record_.phase() == client::DELAY) await_next_agent();
}

void TaskMachine::on(const task_event::Interrupt& interrupt) {
    if (may_be_running()) record_.set_signalled(true);
    if (interruptible()) {
        const bool ends_allocation = !spec_.requeue && !spec_.resumes_after_shutdown;
        const auto event = events::interrupted(tick_.now_ns, spec_.requeue);
        show(ends_allocation ? events::as_shutdown(event) : event);
        request(StopRequest::Shutdown);
        record_.set_no_shutdown_delay(interrupt.no_shutdown_delay);
        stop_when_possible();
        if (record_.phase() == client::STARTING && link_ == Link::None) stop_start();
    }
    if (interrupt.no_shutdown_delay && stop_is_final()) skip_shutdown_delay();
}

void TaskMachine::end_for_shutdown() {
    if (spec_.requeue || record_.start_failed()) return await_next_agent();
    if (!spec_.resumes_after_shutdown) {
        show(events::as_shutdown(
            events::not_requeued(tick_.now_ns, "The node's shutdown interrupted the task")));
        return die();
    }
    record_.set_resumes(record_.resumes() + 1);
    record_.mutable_hooks()->erase(kWarningStateKey);  // the new time limit has its own warning
    show(events::requeued_in_place(tick_.now_ns));
    await_next_agent();
}

void TaskMachine::await_next_agent() {
    enter(client::WAITING);
    record_.set_awaits_server(true);
    request(StopRequest::None);
    record_.set_no_shutdown_delay(false);
    record_.clear_last_error();
    show_state(model::kTaskStatePending);
    persist();
    actions_.emplace_back(task_action::Report{});
}

}  // namespace drover::agent
