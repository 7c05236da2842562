// SPDX-License-Identifier: Apache-2.0
// Asks drover-probe with a deadline. Probes with different arguments do not wait for each other, and requests
// with the same arguments share an answer. A process that has answered takes the next request. Thread-safe.
#pragma once
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "agent/probe/probe_process.h"
#include "base/clock.h"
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
    using Processes = std::vector<std::unique_ptr<ProbeProcess>>;
    struct Queue {
        std::vector<Done> waiting;
        bool running = false;
        Processes abandoned;  // killed after their deadline, and perhaps still alive
    };
    void serve(const Arguments& arguments);
    Result<std::string> probe(const Arguments& arguments, Processes& abandoned);
    std::unique_ptr<ProbeProcess> take_idle();

    static constexpr size_t kThreadsMax = 256;
    const int64_t timeout_ns_;
    const std::string program_;
    std::atomic<bool> stopping_ = false;
    std::mutex mutex_;
    std::map<Arguments, Queue> queues_;
    Processes idle_;  // they end by themselves after a while
    ThreadPool pool_{{.threads_max = kThreadsMax}};
};

}  // namespace drover::agent
