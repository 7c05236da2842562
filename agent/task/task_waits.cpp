// SPDX-License-Identifier: Apache-2.0
// Names what a slow start waits for in a task event, unless that step has emitted an event of its own. The
// servers show a pending task's latest event as the cause of its wait.
#include "agent/task/events.h"
#include "agent/task/task_runner.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

// A step is reported after one to two intervals, and so before the servers report the wait.
constexpr int64_t kSlowStepNs = 20 * kSecond;

}  // namespace

void TaskRunner::begin_wait(const char* what) {
    awaited_since_ns_ = unix_now();
    if (!std::exchange(awaited_, what)) watch_wait();
}

void TaskRunner::watch_wait() {
    wait_timer_.expires_after(std::chrono::nanoseconds(kSlowStepNs));
    wait_timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& error) {
        const auto self = weak.lock();
        if (error || !self || self->detached_ || !self->awaited_) return;
        self->watch_wait();
        self->report_wait();
    });
}

void TaskRunner::report_wait() {
    const char* what = awaited_;
    int64_t since = awaited_since_ns_;
    if (const auto hook = hooks_ ? hooks_->progress() : std::nullopt) {
        what = deps_.hooks[hook->index].awaits;
        since = hook->since_ns;
    }
    const auto& shown = record().state().events();
    const int64_t now = unix_now();
    if (now - since < kSlowStepNs || (!shown.empty() && shown.rbegin()->time() >= since)) return;
    emit_event(events::task_setup(now, fmt::format("Waiting for {}", what)));
}

}  // namespace drover::agent
