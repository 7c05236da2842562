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
struct FabricInfo {
    unsigned char cluster_uuid[16];
    int status;  // valid once the state is kFabricCompleted
    unsigned clique;
    unsigned char state;  // 0: the GPU is not part of a fabric
};
struct FabricInfoV2 {
    unsigned version = 2u << 24 | sizeof(FabricInfoV2);
    FabricInfo info = {};
    unsigned health_mask = 0;
};
struct FabricInfoV3 {
    FabricInfoV2 base = {.version = 3u << 24 | sizeof(FabricInfoV3)};
    unsigned char summary = 0;  // 0: not supported
};
static_assert(sizeof(FabricInfoV2) == 36 && sizeof(FabricInfoV3) == 40);
constexpr unsigned kFabricHealthy = 1, kFabricLimited = 3;           // summaries
constexpr unsigned kBandwidthBits = 0x3, kBandwidthDegraded = 0x1;   // in the health mask
constexpr unsigned kRouteHealthBits = 0x30, kRouteUnhealthy = 0x10;  // in the health mask
struct FieldValue {
    unsigned field, scope;
    long long timestamp, latency_us;
    int type, status;
    unsigned long long value;  // a union; narrower types use its low bytes
};
constexpr unsigned kFabricCompleted = 3, kRecoveryActionField = 230;
constexpr unsigned long long kDoubleBitEvent = 0x2, kXidEvent = 0x8;
constexpr unsigned kWholeGpu = 0xffffffff;  // in place of an instance

}  // namespace drover::devices::nvml
