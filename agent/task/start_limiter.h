// SPDX-License-Identifier: Apache-2.0
// Limits how many tasks are being set up at once. Each prepared task has a tmpfs for its secrets, and the
// kernel scans all of those whenever a cgroup is removed, which slows down mass starts. A slow start (an
// image pull, a blocked template) stops counting after a timeout. Thread-safe.
#pragma once
#include <deque>
#include <map>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"

namespace drover::agent {

class StartLimiter : public std::enable_shared_from_this<StartLimiter> {
 public:
    using Permit = std::shared_ptr<void>;  // released when the last copy is destroyed
    explicit StartLimiter(boost::asio::io_context& io, size_t limit = 64,
                          std::chrono::milliseconds timeout = std::chrono::milliseconds(500))
        : limit_(limit), timeout_(timeout), timer_(io) {}

    // Requests a permit. Requests are granted in order, and `on_granted` may run before this call returns.
    void take(std::function<void(Permit)> on_granted);

 private:
    void grant(uint64_t released);

    const size_t limit_;
    const std::chrono::milliseconds timeout_;
    std::mutex mutex_;
    std::deque<std::function<void(Permit)>> waiting_;
    std::map<uint64_t, std::chrono::steady_clock::time_point> active_;  // expiry by permit ID
    uint64_t last_ = 0;
    boost::asio::steady_timer timer_;
    bool timer_set_ = false;
};

}  // namespace drover::agent
