// SPDX-License-Identifier: Apache-2.0
// Runs the operator's check program: at the start, periodically and on request, one run at a time.
// Thread-safe.
#pragma once
#include <condition_variable>
#include <functional>
#include <mutex>
#include <set>
#include <thread>

#include "proto/agent/config.pb.h"
#include "proto/model/node.pb.h"

namespace drover::agent {

class NodeCheck {
 public:
    using Callback = std::function<void()>;  // called on any thread

    // `free_gpus` returns the IDs that the program may test. `changed` is called when the effect of apply()
    // has.
    NodeCheck(const agentconfig::Client& client, std::function<std::vector<std::string>()> free_gpus,
              Callback changed);
    ~NodeCheck() { stop(); }
    void start();
    void stop();  // ends the program, and calls the waiting callbacks

    // Calls `done` after a run that begins after this call.
    void run_soon(Callback done);
    // Calls `done` after the current run. Returns false, and drops `done`, if there is none.
    bool await_run(Callback done);
    bool is_running() const;
    bool has_failed() const;  // in its latest run
    // Reports a failure. Also withholds each GPU that has become healthy until the next run, and requests
    // that run.
    void apply(model::Node& node);

 private:
    void run_periodically();
    std::string run_program() const;  // returns the failure, or ""

    const std::string program_;
    const int64_t interval_ns_, timeout_ns_;
    const std::function<std::vector<std::string>()> free_gpus_;
    const Callback changed_;

    mutable std::mutex mutex_;
    std::condition_variable wake_;
    std::string failure_;
    std::vector<Callback> after_current_, after_next_;
    std::set<std::string> unchecked_;     // GPUs that have been unhealthy since their last run
    std::set<std::string> due_, in_run_;  // those of them that are healthy again
    bool running_ = false;
    std::atomic<bool> stopping_ = false;
    std::thread thread_;
};

}  // namespace drover::agent
