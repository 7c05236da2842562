// SPDX-License-Identifier: Apache-2.0
// Finds out whether KVM works by booting a test guest. On nested or restricted hosts, /dev/kvm can exist and
// even run a few instructions, and still be too slow or too incomplete for Linux.
#pragma once
#include <functional>
#include <mutex>
#include <thread>

#include "drivers/microvm/launch.h"

namespace drover::microvm {

// Boots the machine without disks, using `dir` meanwhile. Takes little more than its boot timeout.
Status boot_test_guest(const Machine& machine, const std::string& dir);

// Runs a test in the background, and caches its result. Thread-safe.
class Probe {
 public:
    using Test = std::function<Status()>;

    // Returns the result for `key`, or nullopt while its first test runs. Never blocks. A success is stored
    // in `cache_file`, and a failed test is repeated with backoff. `on_result` is called from another thread.
    std::optional<Status> result(const std::string& key, const std::string& cache_file, Test test,
                                 std::function<void()> on_result);

 private:
    std::mutex mutex_;
    std::string key_;
    std::optional<Status> result_;
    bool running_ = false;
    int64_t retry_at_ns_ = 0, backoff_ns_ = 0;
    std::jthread thread_;
};

}  // namespace drover::microvm
