// SPDX-License-Identifier: Apache-2.0
// Selects the cores and devices of a node for a task group. Used for feasibility (feasible.cpp) and by
// DeviceChooser. Pure.
#pragma once
#include <boost/unordered/unordered_flat_map.hpp>
#include <functional>
#include <optional>
#include <span>

#include "server-lite/scheduler/hardware/hardware.h"

namespace drover::server {

struct HardwareRequest {
    enum class Numa { None, Prefer, Require };
    struct Task {
        const model::Task* info;
        size_t cores;
        Numa numa;
    };
    struct Option {  // a `device` block, or one of its `otherwise` fallbacks
        const model::RequestedDevice* request;
        int64_t memory_mb;        // 0 if unspecified
        int64_t smallest_mb = 0;  // memory of the cluster's smallest matching device; 0 if unknown
        bool avoids_mps = false;  // takes a whole GPU where a share would use MPS
        // Returns share_of() for the group, cached by device model.
        std::optional<double> share_in(const Hardware::Group& group) const;
        mutable boost::unordered_flat_map<size_t, std::optional<double>> shares = {};
    };
    struct DeviceRequest {
        size_t task;
        bool near_cores;  // the task's `numa` block lists this device
        std::vector<Option> options;
    };
    std::vector<Task> tasks;
    std::vector<DeviceRequest> device_requests;
    GpuTenant tenant;
    const QuotaUse* only_gpus_of = nullptr;  // if set, only the GPUs that it shares are available
    bool records_device_model = true;        // false while older servers may have to apply the allocation

    // Like Hardware::free_parts(), but 0 for the devices that this request may not use.
    std::vector<int64_t> free_parts(const Hardware& hardware, const NodeUsage& usage) const;

    static HardwareRequest of(const model::TaskGroup& group);
    static HardwareRequest devices_of(const model::TaskGroup& group);  // without the cores
};

struct HardwareOffer {
    struct NumaBinding {
        int numa = Hardware::kUnknown;  // the NUMA node that the task is bound to
        int near = Hardware::kUnknown;  // the NUMA node of its devices
    };
    struct Devices {
        size_t option = 0, group = 0;
        std::vector<size_t> indexes;  // indexes into Hardware::devices
        double share = 0;
    };
    std::vector<NumaBinding> bindings;  // one per task
    std::vector<Devices> devices;       // one per device request
    // How far the offer falls back, summed over all device requests: a first choice counts 0, its first
    // `otherwise` block 1, and so on.
    size_t otherwise = 0;
    size_t scattered = 0;  // number of tasks that prefer one NUMA node but do not get it
    double matched = 0;    // total weight of the matching device affinities
    // How close together the devices are, from 0 to 1; averaged over requests. It is negative for several MIG
    // instances, and for a device that is resetting.
    double locality = 0;
    // The device bin-packing score, averaged over the device requests. It is up to 0.5 for filling the node's
    // devices, and negative for partly filling an unused machine or for taking a larger device than needed.
    double packing = 0;
    std::vector<int64_t> free_before, free_after;  // Hardware::free_parts() without and with this offer

    // Writes the offer to `out`. Specific cores are chosen only here, because ranking nodes does not need
    // them.
    void put(const HardwareRequest& ask, const Hardware& hardware, const NodeUsage& usage,
             model::AllocatedResources& out) const;
};

inline constexpr char kNoNumaNode[] = "numa-cores";

// Rates the free parts that a choice of devices would leave. Lower is better.
using RemainderCost = std::function<double(std::span<const int64_t>)>;

// Selects cores and devices on one node. All devices of a request come from one device group: the one with
// the highest affinity and then the least memory, unless another request needs that group. If nothing fits,
// returns nullopt and sets `lacks` to "cores", model::kNoDevicesLabel or kNoNumaNode. A share of a GPU
// goes where `cost` is lowest, and then to the fullest GPU.
std::optional<HardwareOffer> offer_hardware(const HardwareRequest& ask, const Hardware& hardware,
                                            const NodeUsage& usage, std::string* lacks = nullptr,
                                            const RemainderCost& cost = {});

// Returns the fraction of each device in `group` that the request `option` needs, or 0 if it needs whole
// devices. Returns nullopt if the group's devices do not match the request. A request that also matches their
// `parents` means whole devices, unless it states a size or a preference.
std::optional<double> share_of(const HardwareRequest::Option& option, const model::NodeDeviceResource& group,
                               int64_t memory_mb, const model::NodeDeviceResource* parents);

}  // namespace drover::server
