// SPDX-License-Identifier: Apache-2.0
// Collects the driver's error events on a thread, so that they can be reported before the next poll.
#pragma once
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "devices/nvidia/nvml.h"

namespace drover::devices {

class FaultListener {
 public:
    using NextFault = std::function<std::optional<GpuFault>(unsigned timeout_ms)>;

    // Calls `on_fault` repeatedly while there are faults to take. Without it, no thread is started.
    FaultListener(NextFault next, std::function<void()> on_fault);
    ~FaultListener();

    // Returns the faults since the last call. Thread-safe.
    std::vector<GpuFault> take();

 private:
    void listen(const std::function<void()>& on_fault);
    bool collect(unsigned timeout_ms);

    const NextFault next_;
    std::mutex mutex_;  // never held during a call to the driver
    std::condition_variable stop_requested_;
    bool stopping_ = false;
    std::vector<GpuFault> faults_;
    std::thread thread_;
};

}  // namespace drover::devices
