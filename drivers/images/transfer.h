// SPDX-License-Identifier: Apache-2.0
// Transfer: the state that the network threads of one pull share with the thread that supervises them.
#pragma once
#include <atomic>
#include <mutex>
#include <string>

#include "http/retry.h"

namespace drover::drivers::images {

class Transfer {
 public:
    // A connection that is silent for `idle_ns` counts as lost.
    explicit Transfer(int64_t idle_ns) : idle_ns_(idle_ns) {}

    http::Canceller& canceller() { return canceller_; }
    int64_t read_deadline() const { return mono_now() + idle_ns_; }
    // A pull-through cache may fetch a whole blob before it sends any of it.
    int64_t first_byte_deadline() const { return read_deadline() + idle_ns_; }

    void note_activity() { active_at_ = mono_now(); }
    int64_t inactive_ns() const { return mono_now() - active_at_; }

    http::Retrier retrier(http::RetryPolicy policy) {
        policy.on_retry = [this](const Error& cause, int64_t) {
            const std::lock_guard lock(mutex_);
            retry_cause_ = cause.message();
            retried_at_ = mono_now();
        };
        return {std::move(policy), &canceller_};
    }

    // Returns the last error that was retried, or "" if data has arrived since.
    std::string retry_cause() const {
        const std::lock_guard lock(mutex_);
        return retried_at_ > active_at_ ? retry_cause_ : "";
    }

 private:
    const int64_t idle_ns_;
    http::Canceller canceller_;
    std::atomic<int64_t> active_at_ = mono_now();
    mutable std::mutex mutex_;
    std::string retry_cause_;
    int64_t retried_at_ = 0;
};

}  // namespace drover::drivers::images
