// SPDX-License-Identifier: Apache-2.0
// Which cores and devices of a node the tasks of a group get. Asked by feasible.cpp (could they ever fit?),
// place.cpp (do they now, and how well?) and assign.cpp. Pure.
#pragma once
#include <optional>

#include "server-lite/scheduler/hardware.h"

namespace drover::server {

struct HardwareRequest {
    enum class Numa { None, Prefer, Require };
    struct Task {
        const model::Task* about;
        size_t cores;
        Numa numa;
    };
    struct Option {  // a device block, or one of its otherwise blocks
        const model::RequestedDevice* request;
        int64_t memory_mb;        // 0: it does not say
        int64_t smallest_mb = 0;  // of all devices of the cluster that would do; 0: not known
    };
    struct Wish {
        size_t task;
        bool near_cores;  // the task's numa block names it
        std::vector<Option> options;
    };
    std::vector<Task> tasks;
    std::vector<Wish> wishes;

    static HardwareRequest of(const model::TaskGroup& group);
    static HardwareRequest devices_of(const model::TaskGroup& group);  // without the cores
};

struct HardwareOffer {
    struct Home {
        int numa = Hardware::kUnknown;  // that the task is bound to
        int near = Hardware::kUnknown;  // that of its devices
    };
    struct Devices {
        size_t option = 0, group = 0;
        std::vector<size_t> places;  // in Hardware::devices
        double share = 0;
    };
    std::vector<Home> homes;       // for each task
    std::vector<Devices> devices;  // for each wish
    size_t otherwise = 0;          // how far down the lists of wishes it had to go, together
    size_t scattered = 0;          // tasks that prefer one NUMA node and do not get it
    double matched = 0;            // weights of the requests' affinities that hold
    double locality = 0;           // from 0 to 1, the mean over the wishes
    // The mean too. Up to 0.5 by how full it makes the node's devices; below 0 when it begins an unused
    // machine without filling it, or takes a larger device than it needs.
    double packing = 0;

    // Chooses the very cores only now: the ranking of nodes does not need them.
    void put(const HardwareRequest& ask, const Hardware& hardware, const NodeUsage& usage,
             model::AllocatedResources& out) const;
};

inline constexpr char kNoDevices[] = "devices: no devices match request";
inline constexpr char kNoNumaNode[] = "numa-cores";

// Every device of a request comes from one group: that whose affinities weigh most, then the one with least
// memory, unless another request can have no other. Empty: they do not fit in whatever order, and `lacks`
// says "cores" or one of the two above.
std::optional<HardwareOffer> offer_hardware(const HardwareRequest& ask, const Hardware& hardware,
                                            const NodeUsage& usage, std::string* lacks = nullptr);

// The share of each device of the group that the option takes, 0 for all of it. Empty: the group will not do.
std::optional<double> share_of(const HardwareRequest::Option& option, const model::NodeDeviceResource& group,
                               int64_t memory_mb);

}  // namespace drover::server
