// SPDX-License-Identifier: Apache-2.0
#include "api/client/silence_watchdog.h"

#include "base/clock.h"

namespace drover::api {

SilenceWatchdog::SilenceWatchdog(int64_t silence_ns, IsLost is_lost)
    : silence_ns_(silence_ns),
      is_lost_(std::move(is_lost)),
      silent_since_(mono_now()),
      thread_([this] { run(); }) {}

SilenceWatchdog::~SilenceWatchdog() {
    {
        const std::lock_guard lock(mutex_);
        stopped_ = true;
    }
    stopping_.notify_all();
    probes_.cancel();
    thread_.join();
}

void SilenceWatchdog::record_progress() {
    const std::lock_guard lock(mutex_);
    silent_since_ = mono_now();
}

void SilenceWatchdog::run() {
    for (std::unique_lock lock(mutex_); !stopped_;) {
        const int64_t since = silent_since_;
        if (const int64_t left = since + silence_ns_ - mono_now(); left > 0) {
            stopping_.wait_for(lock, std::chrono::nanoseconds(left));
            continue;
        }
        lock.unlock();
        const bool lost = is_lost_(probes_);
        lock.lock();
        if (lost && silent_since_ == since) return request_.cancel();
        silent_since_ = mono_now();
    }
}

}  // namespace drover::api
