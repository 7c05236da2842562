// SPDX-License-Identifier: Apache-2.0
// Checks from a new process that a task could initialize the driver. A handle that is already open keeps
// working after the driver's packages are upgraded, or the fabric manager has stopped.
#pragma once
#include <atomic>
#include <future>
#include <mutex>
#include <string>

namespace drover::devices {

inline constexpr const char* kStartProbeCommand = "probe";

// The new process: prints what fails to stderr, and returns the exit code.
int run_start_probe();

class StartProbe {
 public:
    // `program` implements kStartProbeCommand. Without one, there is never a fault.
    explicit StartProbe(std::string program) : program_(std::move(program)) {}
    ~StartProbe() { stopping_ = true; }

    // Returns why the last probe failed, or "". Starts another in the background once `interval_ns` has
    // passed. Thread-safe.
    std::string fault(int64_t interval_ns);

 private:
    std::string probe() const;

    const std::string program_;
    std::atomic<bool> stopping_ = false;
    std::mutex mutex_;
    std::string fault_ = "the driver is still being checked";
    int64_t finished_ns_ = 0;
    std::future<std::string> running_;  // last, because its destructor waits for probe()
};

}  // namespace drover::devices
