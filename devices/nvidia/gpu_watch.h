// SPDX-License-Identifier: Apache-2.0
// GpuWatch: which GPUs there are and what is wrong with them, with a memory of earlier looks and a limit to
// the time that it waits for the driver. Any thread.
#pragma once
#include <chrono>
#include <future>
#include <mutex>

#include "devices/nvidia/nvml.h"

namespace drover::devices {

struct GpuLook {
    struct Seen {
        Gpu gpu;
        std::string trouble;     // why it cannot be used
        std::string link_group;  // the same for all that NVLink joins
    };
    std::shared_ptr<const Nvml> nvml;
    std::string driver_version;
    std::vector<Seen> gpus;
};

class GpuWatch : public std::enable_shared_from_this<GpuWatch> {
 public:
    // Callers share the look that is under way, so a driver that hangs costs one thread.
    Result<GpuLook> look(std::chrono::milliseconds patience);

 private:
    Result<GpuLook> ask_driver();

    std::mutex mutex_;
    std::shared_future<Result<GpuLook>> asking_;
    // These belong to the thread that asks.
    std::shared_ptr<const Nvml> nvml_;  // while it works
    std::map<unsigned, std::vector<Gpu>>
        known_;  // by NVML's index: a GPU that is lost tells nothing of itself
    std::map<std::string, std::string> faulted_;  // by UUID
};

}  // namespace drover::devices
