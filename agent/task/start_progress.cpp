// SPDX-License-Identifier: Apache-2.0
#include "agent/task/start_progress.h"

#include "agent/task/events.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

// A step is reported after one to two intervals, and so before the servers report the wait.
constexpr int64_t kSlowStepNs = 20 * kSecond;

}  // namespace

void StartProgress::wait_for(const char* what) {
    since_ns_ = unix_now();
    if (!std::exchange(awaited_, what)) arm_timer();
}

void StartProgress::finish() {
    if (std::exchange(awaited_, nullptr)) timer_.cancel();
}

void StartProgress::arm_timer() {
    timer_.expires_after(std::chrono::nanoseconds(kSlowStepNs));
    timer_.async_wait(task_.on_expiry([this] {
        if (!awaited_) return;
        arm_timer();
        report();
    }));
}

void StartProgress::report() {
    const char* what = awaited_;
    int64_t since = since_ns_;
    if (const auto hook = hooks_.progress()) {
        what = task_.deps().hooks[hook->index].awaits;
        since = hook->since_ns;
    }
    const auto& shown = task_.record().state().events();
    const bool has_event = !shown.empty() && shown.rbegin()->time() >= since;
    const int64_t now = unix_now();
    if (now - since < kSlowStepNs || has_event) return;
    task_.emit_event(events::task_setup(now, fmt::format("Waiting for {}", what)));
}

}  // namespace drover::agent
