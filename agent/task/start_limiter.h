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
    using Turn = std::shared_ptr<void>;  // released when the last copy is destroyed
    explicit StartLimiter(boost::asio::io_context& io, size_t at_once = 64,
                          std::chrono::milliseconds counts_for = std::chrono::milliseconds(500))
        : at_once_(at_once), counts_for_(counts_for), timer_(io) {}

    void take(std::function<void(Turn)> go);  // first in, first out; may call back synchronously

 private:
    void hand_out(uint64_t over);

    const size_t at_once_;
    const std::chrono::milliseconds counts_for_;
    std::mutex mutex_;
    std::deque<std::function<void(Turn)>> waiting_;
    std::map<uint64_t, std::chrono::steady_clock::time_point> counted_;  // expiry by permit ID
    uint64_t last_ = 0;
    boost::asio::steady_timer timer_;
    bool timer_set_ = false;
};

}  // namespace drover::agent
