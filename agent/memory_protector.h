// SPDX-License-Identifier: Apache-2.0
// Keeps the protection of the client's parent cgroup at the sum of its tasks' memory reservations.
#pragma once
#include <atomic>
#include <mutex>
#include <string>

#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

namespace drover::agent {

class MemoryProtector {
 public:
    // Does nothing without cgroup v2. Must outlive the work of `io` and `pool`.
    MemoryProtector(boost::asio::io_context& io, boost::asio::thread_pool& pool, std::string cgroup_parent);

    // Schedules an update. Call it from any thread when a task has started or ended.
    void update_soon();

 private:
    void update();

    boost::asio::io_context& io_;
    boost::asio::thread_pool& pool_;
    const std::string cgroup_parent_;
    std::atomic<bool> scheduled_ = false;
    std::mutex mutex_;
    uint64_t protected_bytes_ = 0;
};

}  // namespace drover::agent
