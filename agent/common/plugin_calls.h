// SPDX-License-Identifier: Apache-2.0
// A thread pool for blocking calls to secret, volume and CSI plugins. Such a call may hang for a minute, so
// it must not use the agent's shared pools. The threads start on first use.
#pragma once
#include <atomic>
#include <chrono>
#include <thread>

#include <boost/asio/thread_pool.hpp>

#include "agent/common/strand.h"

namespace drover::agent {

class PluginCalls {
 public:
    // Drops queued calls and waits for running ones, which should poll stopping().
    ~PluginCalls() {
        stopping_ = true;
        pool_.reset();
    }

    // Queues `call` on the thread pool, which starts on first use. Thread-safe.
    void run(std::function<void()> call) {
        std::call_once(started_, [this] { pool_ = std::make_unique<boost::asio::thread_pool>(kThreads); });
        run_on(*pool_, std::move(call));
    }
    bool stopping() const { return stopping_; }
    // Sleeps between retries. Returns early if the pool is stopping.
    void pause(std::chrono::seconds duration) const {
        const auto until = std::chrono::steady_clock::now() + duration;
        while (!stopping_ && std::chrono::steady_clock::now() < until)
            std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }

 private:
    static constexpr size_t kThreads = 8;

    std::atomic<bool> stopping_ = false;
    std::once_flag started_;
    std::unique_ptr<boost::asio::thread_pool> pool_;
};

}  // namespace drover::agent
