// SPDX-License-Identifier: Apache-2.0
#include "agent/task/driver_watch.h"

#include "agent/task/events.h"
#include "agent/task/task_stats.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kReconnectDelayNs = 100 * kMillisecond;
constexpr int64_t kNotInstalledDelayNs = 2 * kSecond;

client::ExitResult exit_record(const sdk::ExitResult& exit) {
    client::ExitResult record;
    record.set_exit_code(exit.exit_code);
    record.set_signal(exit.signal);
    record.set_oom_killed(exit.oom_killed);
    record.set_error(exit.error);
    return record;
}

}  // namespace

void DriverWatch::await_exit(const std::string& task_id) {
    const auto driver = task_.driver();
    if (!driver) return;
    auto answered = task_.on_strand(
        [this, id = task_id](const Result<sdk::ExitResult>& result) { wait_answered(id, result); });
    wait_call_ = (*driver)->wait_task(task_id, std::move(answered));
}

void DriverWatch::wait_answered(const std::string& task_id, const Result<sdk::ExitResult>& result) {
    if (task_.record().task_id() != task_id) return;
    if (!result && plugin_lost(result.error())) {
        attempts_ = 1;  // forces a delay: the call ends before the plugin host has noticed the loss
        return task_.input(task_event::DriverLost{});
    }
    task_event::Exited exited;
    if (result) {
        stats_.report_oom_kills(task_id, *result);
        exited.exit = exit_record(*result);
    } else {
        exited.exit.set_error(result.error().message());
    }
    stats_.task_exited();
    task_.input(exited);
}

void DriverWatch::await_driver() {
    wait_call_.reset();
    subscribe_later();
}

// Delays each attempt but the first, since the plugin host may still take the lost instance for connected.
void DriverWatch::subscribe_later() {
    int64_t delay_ns = 0;
    if (attempts_++ > 0) delay_ns = task_.driver() ? kReconnectDelayNs : kNotInstalledDelayNs;
    timer_.expires_after(std::chrono::nanoseconds(delay_ns));
    timer_.async_wait(task_.on_expiry([this] { subscribe(); }));
}

void DriverWatch::subscribe() {
    const auto driver = task_.driver();
    if (!driver) {  // it may be installed again
        if (!std::exchange(absence_reported_, true))
            task_.emit_event(events::driver_message(
                unix_now(), fmt::format("Task is unmanaged until its driver is available again: {}",
                                        driver.error().message())));
        return subscribe_later();
    }
    const uint64_t serial = ++subscription_serial_;
    subscription_ = (*driver)->on_connected(task_.on_strand([this, serial](uint64_t generation) {
        if (subscription_serial_ != serial || generation == refused_by_) return;
        ++subscription_serial_;
        subscription_.reset();
        task_.input(task_event::DriverReady{});
    }));
}

void DriverWatch::task_recovered() {
    reset_backoff();
    absence_reported_ = false;
}

void DriverWatch::detach() {
    wait_call_.reset();
    subscription_.reset();
    timer_.cancel();
}

}  // namespace drover::agent
