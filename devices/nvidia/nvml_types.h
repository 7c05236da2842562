// SPDX-License-Identifier: Apache-2.0
// The structs that NVML's functions fill in: layouts of its C interface.
#pragma once

namespace drover::devices::nvml {

struct PciInfo {
    char legacy_bus_id[16];
    unsigned domain, bus, device, device_id, subsystem_id;
    char bus_id[32];
};
struct Memory {  // bytes; also of BAR1
    unsigned long long total, free, used;
};
struct Utilization {  // percent
    unsigned gpu, memory;
};
struct Event {
    void* device;
    unsigned long long type, data;  // data: the Xid
    unsigned gpu_instance, compute_instance;
};
struct Process {
    unsigned pid;
    unsigned long long memory_bytes;
    unsigned gpu_instance, compute_instance;
};
constexpr unsigned long long kDoubleBitEvent = 0x2, kXidEvent = 0x8;
constexpr unsigned kWholeGpu = 0xffffffff;  // in place of an instance

}  // namespace drover::devices::nvml
