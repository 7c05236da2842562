// SPDX-License-Identifier: Apache-2.0
// AmdSmi: what AMD's library (libamd_smi, part of ROCm) knows beyond sysfs. Without the library it knows
// nothing.
#pragma once
#include <cstdint>
#include <optional>
#include <string>

namespace drover::devices {

class AmdSmi {
 public:
    explicit AmdSmi(const std::string& root);  // stands before /opt/rocm
    ~AmdSmi();
    AmdSmi(const AmdSmi&) = delete;
    AmdSmi& operator=(const AmdSmi&) = delete;

    struct Facts {
        std::string name;  // "AMD Instinct MI300X"
        uint64_t uncorrected_errors = 0;
    };
    // `place`: PCI domain << 16 | bus << 8 | device << 3 | function.
    std::optional<Facts> of(uint64_t place) const;

 private:
    void* library_ = nullptr;
};

}  // namespace drover::devices
