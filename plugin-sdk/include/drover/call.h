// SPDX-License-Identifier: Apache-2.0
// The stop token and deadline of the call that a plugin is handling.
#pragma once
#include <cstdint>
#include <optional>
#include <stop_token>

#include "base/result.h"

namespace drover::sdk {

// Tells a function that blocks when to give up. Copy it to pass it to another thread.
struct Call {
    // Stopped when the result is no longer wanted: the host cancelled the call, timed out or exited. The
    // token of a start is stopped only if the task is stopped or destroyed, because a restarted agent takes
    // the start over. A std::stop_callback on it must not block.
    std::stop_token stop = {};
    std::optional<int64_t> deadline_ns = {};  // on std::chrono::steady_clock

    // Returns the time until the deadline, but at most `limit_ns` and at least 0. Use it as a timeout.
    int64_t remaining_ns(int64_t limit_ns) const;
    // Returns Cancelled if the token is stopped, or DeadlineExceeded if the deadline has passed.
    Status check() const;
    // Sleeps until the duration or the deadline has passed or the token is stopped, and then returns check().
    Status sleep(int64_t duration_ns) const;
};

// Returns the call that this thread is handling. On any other thread, that has no deadline and never stops.
Call current_call();

// Sets what current_call() returns on this thread, for as long as it exists.
class ScopedCall {
 public:
    explicit ScopedCall(Call call);
    ~ScopedCall();
    ScopedCall(const ScopedCall&) = delete;
    ScopedCall& operator=(const ScopedCall&) = delete;

 private:
    const Call call_;
    const Call* const outer_;
};

}  // namespace drover::sdk
