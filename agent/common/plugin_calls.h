// SPDX-License-Identifier: Apache-2.0
// PluginCalls: threads that wait for plugins of secrets or volumes (lib/oneshot). One may hang for a minute,
// which must hold up nothing else of the agent. The threads are made when the first call comes.
#pragma once
#include <atomic>
#include <chrono>
#include <thread>

#include <boost/asio/thread_pool.hpp>

#include "agent/common/strand.h"

namespace drover::agent {

class PluginCalls {
 public:
    // Calls that have not begun are dropped; those under way see ending(), and are waited for.
    ~PluginCalls() {
        ending_ = true;
        pool_.reset();
    }

    // Any thread.
    void run(std::function<void()> call) {
        std::call_once(made_, [this] { pool_ = std::make_unique<boost::asio::thread_pool>(kThreads); });
        run_on(*pool_, std::move(call));
    }
    bool ending() const { return ending_; }
    // For a call between two tries: sleeps so long, or until ending().
    void pause(std::chrono::seconds some) const {
        const auto until = std::chrono::steady_clock::now() + some;
        while (!ending_ && std::chrono::steady_clock::now() < until)
            std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }

 private:
    static constexpr size_t kThreads = 8;

    std::atomic<bool> ending_ = false;
    std::once_flag made_;
    std::unique_ptr<boost::asio::thread_pool> pool_;
};

}  // namespace drover::agent
