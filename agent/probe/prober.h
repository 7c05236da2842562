// SPDX-License-Identifier: Apache-2.0
// Runs drover-probe with a deadline. Probes with different arguments do not wait for each other, and requests
// with the same arguments share a process. Thread-safe.
#pragma once
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/fd.h"
#include "base/result.h"
#include "base/thread_pool.h"

namespace drover::agent {

inline constexpr int64_t kProbeNs = 10 * kSecond;

class Prober {
 public:
    using Arguments = std::vector<std::string>;
    using Done = std::function<void(const Result<std::string>& output)>;

    // The default program is that of this executable's installation.
    explicit Prober(int64_t timeout_ns = kProbeNs, std::string program = "");
    ~Prober() { stop(); }

    // Calls `done` on a thread of its own, with the result of a probe that began after this call.
    void run(const Arguments& arguments, Done done);
    // Ends the probes. No callback runs afterwards.
    void stop();

 private:
    struct Queue {
        std::vector<Done> waiting;
        bool running = false;
        std::vector<UniqueFd> processes;  // for each, a pipe that it holds until it exits
    };
    void serve(const Arguments& arguments);
    Result<std::string> probe(Arguments arguments, std::vector<UniqueFd>& processes) const;

    static constexpr size_t kThreadsMax = 256;
    const int64_t timeout_ns_;
    const std::string program_;
    std::atomic<bool> stopping_ = false;
    std::mutex mutex_;
    std::map<Arguments, Queue> queues_;
    ThreadPool pool_{{.threads_max = kThreadsMax}};
};

}  // namespace drover::agent
