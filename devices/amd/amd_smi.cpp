// SPDX-License-Identifier: Apache-2.0
#include "devices/amd/amd_smi.h"

#include <dlfcn.h>

#include <cstring>

#include "base/strings.h"

namespace drover::devices {
namespace {

// Returns false if the call fails or this library version lacks the function.
template <class... Args>
bool call_smi(void* library, const char* name, Args... args) {
    auto* function = library ? reinterpret_cast<int (*)(Args...)>(::dlsym(library, name)) : nullptr;
    return function && function(args...) == 0;
}

}  // namespace

AmdSmi::AmdSmi(const std::string& root) {
    constexpr uint64_t kGpus = 1 << 1;
    for (const auto& path : {root + "/opt/rocm/lib/libamd_smi.so", std::string("libamd_smi.so")})
        if (!library_) library_ = ::dlopen(path.c_str(), RTLD_NOW | RTLD_LOCAL);
    if (library_ && !call_smi(library_, "amdsmi_init", kGpus)) ::dlclose(std::exchange(library_, nullptr));
}

AmdSmi::~AmdSmi() {
    call_smi(library_, "amdsmi_shut_down");
    if (library_) ::dlclose(library_);
}

std::optional<AmdSmi::GpuInfo> AmdSmi::query(uint64_t bdf) const {
    void* gpu = nullptr;
    if (!call_smi(library_, "amdsmi_get_processor_handle_from_bdf", bdf, &gpu)) return std::nullopt;
    // Use oversized buffers: both structs grow between library versions, but their first fields are stable.
    constexpr size_t kNameBytes = 256;
    alignas(uint64_t) char asic[4096] = {};
    uint64_t errors[32] = {};  // correctable, uncorrectable, ...
    GpuInfo out;
    if (call_smi(library_, "amdsmi_get_gpu_asic_info", gpu, &asic[0]))
        out.name = valid_utf8(std::string(asic, ::strnlen(asic, kNameBytes)));
    if (call_smi(library_, "amdsmi_get_gpu_total_ecc_count", gpu, &errors[0]))
        out.uncorrected_errors = errors[1];
    return out;
}

}  // namespace drover::devices
