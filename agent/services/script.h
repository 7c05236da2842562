// SPDX-License-Identifier: Apache-2.0
// Runs a program in a task with a timeout, for script checks and change_script.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "base/result.h"

namespace drover::ports {
class ExecSession;
}

namespace drover::agent {

// One run of a program inside a task. Use it only on `strand`. Destroying it kills the program without
// calling the callback given to start().
class Script : public std::enable_shared_from_this<Script> {
 public:
    Script(const Strand& strand, std::unique_ptr<ports::ExecSession> session);
    ~Script();

    void close_stdin();  // Closes the program's stdin. If you call it, do so before start().
    // Calls `done` once, asynchronously, with the exit code. On timeout, kills the program and reports
    // DeadlineExceeded.
    void start(int64_t timeout_ns, std::function<void(Result<int>)> done);
    const std::string& output() const { return output_; }  // the first 4 KiB of stdout and stderr

 private:
    void read();
    void end(Result<int> result);

    const std::shared_ptr<WayBack> way_back_;
    boost::asio::steady_timer timer_;
    std::unique_ptr<ports::ExecSession> session_;
    std::function<void(Result<int>)> done_;
    std::string output_;
};

}  // namespace drover::agent
