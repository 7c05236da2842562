// SPDX-License-Identifier: Apache-2.0
// A program in a task that nobody talks to: change_script.
#pragma once
#include <functional>
#include <memory>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "base/result.h"

namespace drover::ports {
class ExecSession;
}

namespace drover::agent {

// Lives on the strand; its end is that of the program.
class Script : public std::enable_shared_from_this<Script> {
 public:
    Script(const Strand& strand, std::unique_ptr<ports::ExecSession> session);
    ~Script();

    // `done` is called later, once, with the exit code; with DeadlineExceeded when it was ended after the
    // timeout. What the program prints is dropped.
    void start(int64_t timeout_ns, std::function<void(Result<int>)> done);

 private:
    void read();
    void end(Result<int> result);

    const std::shared_ptr<WayBack> way_back_;
    boost::asio::steady_timer timer_;
    const std::unique_ptr<ports::ExecSession> session_;
    std::function<void(Result<int>)> done_;
};

}  // namespace drover::agent
