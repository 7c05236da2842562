// SPDX-License-Identifier: Apache-2.0
// Scans NVIDIA GPUs and their health with a timeout, and remembers lost and faulted GPUs. Thread-safe.
#pragma once
#include <chrono>
#include <future>
#include <mutex>

#include "devices/nvidia/nvml.h"

namespace drover::devices {

struct GpuScan {
    struct Entry {
        Gpu gpu;
        std::string problem;     // why the GPU is unhealthy, or empty
        std::string link_group;  // shared by all GPUs connected through NVLink
    };
    std::shared_ptr<const Nvml> nvml;
    std::string driver_version;
    std::vector<Entry> gpus;
};

class GpuWatch : public std::enable_shared_from_this<GpuWatch> {
 public:
    // Concurrent callers share the scan in progress, so a hung driver blocks only one thread.
    Result<GpuScan> scan(std::chrono::milliseconds timeout);

 private:
    Result<GpuScan> query_driver();

    std::mutex mutex_;
    std::shared_future<Result<GpuScan>> pending_;
    // Only the scanning thread uses the members below.
    std::shared_ptr<const Nvml> nvml_;  // reset when the driver fails
    // The last successful query for each NVML index, kept because a lost GPU can no longer be queried.
    std::map<unsigned, std::vector<Gpu>> known_;
    std::map<std::string, std::string> faulted_;  // fault descriptions by GPU UUID
};

}  // namespace drover::devices
