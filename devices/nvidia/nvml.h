// SPDX-License-Identifier: Apache-2.0
// Nvml: NVIDIA's management library (libnvidia-ml.so.1, part of its driver), loaded while the plugin runs:
// what GPUs and MIG instances there are, and how they are doing. Any thread; calls take milliseconds, the
// first one up to seconds when the driver has to wake a GPU.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::devices {

// A GPU, or one MIG instance of it. What the driver does not tell about this model is absent.
struct Gpu {
    // The recovery action that the driver requests, with NVML's numbers.
    enum class Recovery {
        None = 0,
        Reset = 1,
        Reboot = 2,
        DrainPeers = 3,
        DrainAndReset = 4,
        Imex = 5,
        ResetBus = 6,
        RebootSystem = 7
    };
    struct Instance {
        int64_t gpu = 0, compute = 0;
        friend bool operator==(const Instance&, const Instance&) = default;
    };

    std::string uuid;  // "GPU-1234...", "MIG-1234...": what CUDA and containers know it by
    std::string name;  // "NVIDIA H100 80GB HBM3", "NVIDIA H100 80GB HBM3 MIG 1g.10gb"
    std::string
        pci_bus_id;  // "0000:3b:00.0"; a MIG instance has that of its GPU, as it has all below but memory
    std::optional<int64_t> minor;  // of /dev/nvidia<minor>
    std::optional<Instance> mig;
    std::optional<int64_t> memory_mib, bar1_mib, power_limit_w, cores_clock_mhz, memory_clock_mhz,
        pci_mb_per_s;
    std::optional<double> compute_capability;  // 9.0
    std::optional<bool> display, persistence;
    // The number of active NVLinks to each GPU or switch, by its PCI address.
    std::map<std::string, uint32_t> nvlinks = {};
    std::string nvlink_domain = {};  // "<cluster UUID>.<clique ID>" in a multi-node fabric
    std::string fabric_error = {};   // why the GPU cannot use its fabric
    bool remap_failed = false;       // of faulty memory rows
    std::optional<Recovery> recovery = {};
    int64_t uncorrected_errors = 0;  // of its memory, since the driver was loaded or the GPU reset
    bool lacks_instances = false;    // although MIG mode is on
    std::string parent_uuid = {};    // of a MIG instance
    friend bool operator==(const Gpu&, const Gpu&) = default;
};

struct GpuUsage {
    std::optional<int64_t> memory_mib, bar1_mib, power_w, temperature_c;
    std::optional<int64_t> gpu_percent, memory_percent, encoder_percent, decoder_percent;
    std::optional<int64_t> ecc_l1, ecc_l2, ecc_memory;  // corrected errors since the driver was loaded
    std::map<int64_t, int64_t> process_mib;             // by pid
};

// An error event from the driver.
struct GpuFault {
    std::string pci_bus_id;
    std::optional<int64_t> gpu_instance;  // empty: all of the GPU
    int64_t xid = 0;
};

class Nvml {
 public:
    // NotFound: there is no such library here. Other errors are the library's, such as "Driver Not Loaded".
    // If `on_fault` is set, a thread calls it about twice a second for as long as faults() has something to
    // return.
    static Result<std::shared_ptr<const Nvml>> open(std::function<void()> on_fault = nullptr);
    ~Nvml();
    Nvml(const Nvml&) = delete;
    Nvml& operator=(const Nvml&) = delete;

    Result<std::string> driver_version() const;
    Result<unsigned> count() const;
    // The GPU at this place, or its MIG instances if it has any.
    Result<std::vector<Gpu>> at(unsigned index) const;
    Result<GpuUsage> usage(const Gpu& gpu) const;
    // Those since the last call, of the GPUs that at() has seen.
    std::vector<GpuFault> faults() const;

 private:
    struct Library;
    explicit Nvml(std::unique_ptr<Library> library);
    const std::unique_ptr<Library> library_;
};

}  // namespace drover::devices
