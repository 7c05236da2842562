// SPDX-License-Identifier: Apache-2.0
// The classes follow the immediate actions in NVIDIA's Xid catalog.
#include "devices/nvidia/gpu_health.h"

#include <algorithm>
#include <set>

namespace drover::devices {
namespace {

// The first two lists matter only for drivers that report no recovery action.
// 45 and 154 only accompany another Xid.
constexpr int kInformationalXids[] = {14,  37,  38,  43,  44,  45,  63,  66,  67,  92,  93, 106,
                                      107, 108, 121, 137, 141, 152, 153, 154, 157, 160, 161};
// CUDA returns an error to the affected process. Other processes on the GPU continue.
constexpr int kApplicationXids[] = {8,   11,  13,  25,  31,  32,  39,  40,  41,  60,  68,  69,
                                    70,  71,  72,  75,  76,  77,  80,  82,  83,  84,  85,  86,
                                    88,  89,  94,  96,  97,  98,  99,  100, 101, 102, 103, 104,
                                    105, 126, 127, 128, 129, 130, 131, 132, 133, 134, 135, 139};
// The GPU needs a reset, or the machine a reboot. 109 is left out, because an application can cause it.
constexpr int kFatalXids[] = {46, 48, 62, 64, 79, 95, 110, 119, 120, 136, 140, 143, 151, 155, 156, 158};

}  // namespace

Status XidPolicy::validate() const {
    constexpr int64_t kXidMax = 999;
    std::set<int64_t> seen;
    for (const auto& [key, list] : {std::pair("ignored_xids", &ignored), std::pair("drain_xids", &drain),
                                    std::pair("fatal_xids", &fatal)})
        for (const int64_t xid : *list) {
            if (xid < 1 || xid > kXidMax)
                return make_error(Code::InvalidArgument, "{}: expected 1 to {}, found {}", key, kXidMax, xid);
            if (!seen.insert(xid).second)
                return make_error(Code::InvalidArgument, "{}: Xid {} is listed more than once", key, xid);
        }
    return {};
}

Severity XidPolicy::severity(int64_t xid, const Gpu& gpu) const {
    const auto in = [xid](const auto& list) { return std::ranges::count(list, xid) > 0; };
    if (in(ignored)) return Severity::None;
    if (in(drain)) return Severity::Drain;
    if (in(fatal) || in(kFatalXids)) return Severity::Fatal;
    if (gpu.recovery) return Severity::None;  // current_health() follows the driver's verdict
    return in(kInformationalXids) || in(kApplicationXids) ? Severity::None : Severity::Drain;
}

bool awaits_reset(const Gpu& gpu) {
    using Recovery = Gpu::Recovery;
    return gpu.recovery == Recovery::Reset || gpu.recovery == Recovery::Reboot ||
           gpu.recovery == Recovery::DrainAndReset || gpu.recovery == Recovery::ResetBus ||
           gpu.recovery == Recovery::RebootSystem;
}

// None of these is fatal: an error that affects all running work also raises a fatal Xid.
GpuHealth current_health(const Gpu& gpu) {
    if (gpu.remap_failed)
        return {Severity::Drain, "remapping a faulty memory row has failed; run NVIDIA's field diagnostics"};
    if (gpu.uncorrected_errors > 0)
        return {Severity::Drain, "its memory has ECC errors that could not be corrected; reset it"};
    if (gpu.recovery == Gpu::Recovery::Reboot || gpu.recovery == Gpu::Recovery::RebootSystem)
        return {Severity::Drain, "the driver requests a reboot of the machine"};
    if (awaits_reset(gpu)) return {Severity::Drain, "the driver requests a reset of the GPU"};
    if (gpu.recovery == Gpu::Recovery::Imex)
        return {Severity::Withhold, "the driver requests a recovery of the IMEX domain; check nvidia-imex"};
    if (gpu.recovery && gpu.recovery != Gpu::Recovery::None)
        return {Severity::Drain, fmt::format("the driver requests recovery action {}; see `nvidia-smi -q`",
                                             static_cast<int>(*gpu.recovery))};
    if (gpu.lacks_instances)
        return {
            Severity::Withhold,
            "MIG mode is on, but there are no instances; create them with `nvidia-smi mig`, or turn it off"};
    if (!gpu.fabric_error.empty())
        return {
            Severity::Withhold,
            fmt::format("the NVLink fabric is not ready ({}); check the fabric manager", gpu.fabric_error)};
    return {};
}

}  // namespace drover::devices
