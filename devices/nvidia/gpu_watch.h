// SPDX-License-Identifier: Apache-2.0
// Scans NVIDIA GPUs and their health with a timeout, and remembers their faults. Thread-safe.
#pragma once
#include <chrono>
#include <future>
#include <mutex>

#include "devices/nvidia/fault_store.h"
#include "devices/nvidia/gpu_health.h"
#include "devices/nvidia/nvml.h"

namespace drover::devices {

inline constexpr char kUnknownGpuModel[] = "unknown";  // of a GPU that does not respond

struct GpuScan {
    struct Entry {
        Gpu gpu;
        GpuHealth current;                           // what the driver reports now
        GpuHealth recorded = {};                     // from earlier Xid errors
        std::string link_group = {};                 // shared by all GPUs connected through NVLink
        std::map<std::string, uint32_t> links = {};  // see sdk::Device

        GpuHealth health() const { return current.severity > recorded.severity ? current : recorded; }
    };
    std::shared_ptr<const Nvml> nvml;
    std::string driver_version;
    std::vector<Entry> gpus;
    std::vector<Gpu> ignored = {};  // moved out of `gpus` by the plugin's configuration
};

class GpuWatch : public std::enable_shared_from_this<GpuWatch> {
 public:
    // `root` is prepended to host paths, so that tests can supply fake ones.
    explicit GpuWatch(std::string root = "") : root_(std::move(root)) {}

    // Sets what is called when the next scan may find a GPU's health changed. Call it before the first scan.
    void on_change(std::function<void()> callback) { on_change_ = std::move(callback); }
    // Sets the policy, which also applies to recorded faults, and loads those.
    Status configure(XidPolicy policy);
    Status clear_fault(const std::string& uuid);

    // Concurrent callers share the scan in progress, so a hung driver blocks only one thread.
    Result<GpuScan> scan(std::chrono::milliseconds timeout);

 private:
    Result<GpuScan> query_driver();
    void apply_faults(const std::vector<GpuFault>& events, GpuScan& scan);
    void check_uvm(GpuScan& scan);
    void log_changes(const GpuScan& scan);

    const std::string root_;
    std::function<void()> on_change_;
    std::mutex faults_mutex_;  // guards the next two; never held during a call to the driver
    XidPolicy policy_;
    FaultStore faults_;

    std::mutex mutex_;
    std::shared_future<Result<GpuScan>> pending_;
    // Only the scanning thread uses the members below.
    std::shared_ptr<const Nvml> nvml_;  // reset when the driver fails

    std::map<unsigned, int64_t> failing_since_;  // by NVML index
    std::map<std::string, std::string> logged_;  // the last health description, by UUID
    int64_t next_modprobe_ns_ = 0;
};

}  // namespace drover::devices
