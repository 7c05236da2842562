// SPDX-License-Identifier: Apache-2.0
// StartTurns: keeps the preparation of tasks from running far ahead of their starts. When a thousand come at
// once, each prepared one has a file system for its secrets, and the kernel goes through all of those
// whenever a control group ends. A turn that takes long (an image is pulled, a template waits) soon stops
// counting. Any thread.
#pragma once
#include <deque>
#include <map>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"

namespace drover::agent {

class StartLimiter : public std::enable_shared_from_this<StartLimiter> {
 public:
    using Turn = std::shared_ptr<void>;  // over when it is let go
    explicit StartLimiter(boost::asio::io_context& io, size_t at_once = 64,
                          std::chrono::milliseconds counts_for = std::chrono::milliseconds(500))
        : at_once_(at_once), counts_for_(counts_for), timer_(io) {}

    void take(std::function<void(Turn)> go);  // in order; `go` may be called inside

 private:
    void hand_out(uint64_t over);

    const size_t at_once_;
    const std::chrono::milliseconds counts_for_;
    std::mutex mutex_;
    std::deque<std::function<void(Turn)>> waiting_;
    std::map<uint64_t, std::chrono::steady_clock::time_point> counted_;  // by number: until when
    uint64_t last_ = 0;
    boost::asio::steady_timer timer_;
    bool timer_set_ = false;
};

}  // namespace drover::agent
