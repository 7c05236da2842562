// SPDX-License-Identifier: Apache-2.0
// Reads GPU details that sysfs lacks from ROCm's libamd_smi, if it is installed.
#pragma once
#include <cstdint>
#include <optional>
#include <string>

namespace drover::devices {

class AmdSmi {
 public:
    explicit AmdSmi(const std::string& root);  // `root` is a prefix for /opt/rocm, for tests
    ~AmdSmi();
    AmdSmi(const AmdSmi&) = delete;
    AmdSmi& operator=(const AmdSmi&) = delete;

    struct GpuInfo {
        std::string name;  // "AMD Instinct MI300X"
        uint64_t uncorrected_errors = 0;
    };
    // `bdf` is the PCI address: domain << 16 | bus << 8 | device << 3 | function.
    std::optional<GpuInfo> query(uint64_t bdf) const;

 private:
    void* library_ = nullptr;
};

}  // namespace drover::devices
