// SPDX-License-Identifier: Apache-2.0
#include "drover/call.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

namespace drover::sdk {
namespace {

thread_local const Call* t_current_call = nullptr;

}  // namespace

int64_t Call::remaining_ns(int64_t limit_ns) const {
    const std::chrono::nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
    return std::max<int64_t>(0, deadline_ns ? std::min(limit_ns, *deadline_ns - now.count()) : limit_ns);
}

Status Call::check() const {
    if (stop.stop_requested()) return Error(Code::Cancelled, "the call was cancelled");
    if (remaining_ns(1) == 0) return Error(Code::DeadlineExceeded, "the call timed out");
    return {};
}

Status Call::sleep(int64_t duration_ns) const {
    constexpr std::chrono::nanoseconds kLongest = std::chrono::years(100);  // more overflows the clock
    std::mutex mutex;
    std::unique_lock lock(mutex);
    const std::chrono::nanoseconds duration(remaining_ns(std::min(duration_ns, kLongest.count())));
    std::condition_variable_any().wait_for(lock, stop, duration, [] { return false; });
    return check();
}

Call current_call() {
    return t_current_call ? *t_current_call : Call();
}

ScopedCall::ScopedCall(Call call) : call_(std::move(call)), outer_(std::exchange(t_current_call, &call_)) {}

ScopedCall::~ScopedCall() {
    t_current_call = outer_;
}

}  // namespace drover::sdk
