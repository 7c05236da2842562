// SPDX-License-Identifier: Apache-2.0
#include "devices/amd/amd_smi.h"

#include <dlfcn.h>

#include <cstring>

#include "base/strings.h"

namespace drover::devices {
namespace {

// False too where this version has no such function.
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

std::optional<AmdSmi::Facts> AmdSmi::of(uint64_t place) const {
    void* gpu = nullptr;
    if (!call_smi(library_, "amdsmi_get_processor_handle_from_bdf", place, &gpu)) return std::nullopt;
    // The two structs have grown from version to version, and have always begun alike.
    constexpr size_t kNameBytes = 256;
    alignas(uint64_t) char asic[4096] = {};
    uint64_t errors[32] = {};  // correctable, uncorrectable, ...
    Facts out;
    if (call_smi(library_, "amdsmi_get_gpu_asic_info", gpu, &asic[0]))
        out.name = valid_utf8(std::string(asic, ::strnlen(asic, kNameBytes)));
    if (call_smi(library_, "amdsmi_get_gpu_total_ecc_count", gpu, &errors[0]))
        out.uncorrected_errors = errors[1];
    return out;
}

}  // namespace drover::devices
