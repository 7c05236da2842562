// SPDX-License-Identifier: Apache-2.0
// One running `drover-probe serve`, which answers one request at a time. helper/main.cpp has the protocol.
#pragma once
#include <atomic>
#include <memory>
#include <span>
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::agent {

class ProbeProcess {
 public:
    static Result<std::unique_ptr<ProbeProcess>> start(const std::string& program);
    ProbeProcess(const ProbeProcess&) = delete;
    ProbeProcess& operator=(const ProbeProcess&) = delete;
    ~ProbeProcess() { kill(); }

    // Blocks. Fails with Unavailable if the process has ended, and with DeadlineExceeded at the monotonic
    // deadline or once `stopping` is set. The process cannot be asked again after a failure.
    Result<std::string> ask(std::span<const std::string> arguments, int64_t deadline,
                            const std::atomic<bool>& stopping);
    // A process that waits for a file server may not die until that responds.
    void kill();
    bool has_ended() const;

 private:
    struct Child;
    explicit ProbeProcess(std::string program);
    Error describe_end() const;

    const std::string program_;
    const std::shared_ptr<Child> child_;  // shared with the thread that reaps it
    UniqueFd socket_;
    UniqueFd error_output_;  // a file in memory
};

}  // namespace drover::agent
