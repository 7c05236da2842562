// SPDX-License-Identifier: Apache-2.0
// NvidiaDevice: NVIDIA's GPUs, and their MIG instances as devices of their own, for the scheduler. Group
// names, attributes and figures are called as Nomad's plugin calls them, so that jobs and dashboards go on
// working.
#pragma once
#include <chrono>
#include <map>
#include <memory>
#include <mutex>

#include "cdi/registry.h"
#include "devices/nvidia/gpu_watch.h"
#include "devices/nvidia/start_probe.h"
#include "drover/config.h"
#include "drover/device.h"

namespace drover::devices {

struct NvidiaConfig {
    bool enabled = true;
    std::vector<std::string> ignored_gpu_ids;  // UUIDs
    std::chrono::nanoseconds fingerprint_period = std::chrono::seconds(5);
    bool share_memory = true;                 // among tasks that ask for a part of a GPU
    int64_t replicas = 1;                     // so many other tasks may have one
    std::vector<std::string> shared_gpu_ids;  // those that have replicas; empty: all
    std::string mps_pipe_directory;  // of the MPS daemon that holds tasks to their shares; empty: none does
    std::string mps_shm_directory = "/dev/shm";
    bool cdi = true;
    bool cgroup_memory_limits = false;  // has NVIDIA's CDI hook limit a task to its memory share
    std::vector<int64_t> ignored_xids, drain_xids, fatal_xids;
};

class NvidiaDevice final : public sdk::DevicePlugin {
 public:
    NvidiaDevice() : start_probe_("/proc/self/exe") {}
    // For tests: `root` is prepended to host paths, and no process is started.
    explicit NvidiaDevice(std::string root) : root_(std::move(root)), start_probe_("") {}

    std::string name() const override { return "nvidia-gpu"; }
    std::string version() const override { return "1.2.0"; }
    std::optional<sdk::HclSpec> config_schema() const override;
    void attach_context(const sdk::DeviceContext& context) override {
        watch_->on_change(context.fingerprint_changed);
    }
    Status set_config(std::string_view msgpack) override;
    Result<std::vector<sdk::DeviceGroup>> fingerprint() override;
    int64_t fingerprint_period_ns() const override { return config().fingerprint_period.count(); }
    Result<sdk::DeviceReservation> reserve(const std::vector<std::string>& device_ids) override;
    Result<sdk::DeviceReservation> reserve_share(const std::vector<std::string>& device_ids,
                                                 const sdk::DeviceShare& share) override;
    Result<std::vector<sdk::DeviceGroupStats>> stats() override;
    Status clear_fault(const std::string& device_id) override;

 private:
    NvidiaConfig config() const;
    Result<GpuScan> look();  // without those that are ignored
    cdi::Registry read_cdi();

    const std::string root_;
    const std::shared_ptr<GpuWatch> watch_ = std::make_shared<GpuWatch>(root_);
    StartProbe start_probe_;
    mutable std::mutex mutex_;
    NvidiaConfig config_;
    std::optional<GpuScan> last_look_;  // while the driver works
    std::mutex cdi_mutex_;
    cdi::Registry cdi_;  // kept so that unchanged files are not parsed again
};

}  // namespace drover::devices
