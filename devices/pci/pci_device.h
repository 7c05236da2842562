// SPDX-License-Identifier: Apache-2.0
// PciDevice: whatever PCI or character devices the operator's rules name: FPGAs, NICs for VFIO, serial ports.
#pragma once
#include <mutex>

#include "devices/pci/rules.h"

namespace drover::devices {

class PciDevice final : public sdk::DevicePlugin {
 public:
    explicit PciDevice(std::string root = "") : root_(std::move(root)) {}  // it stands before /sys and /dev

    std::string name() const override { return "pci"; }
    std::string version() const override { return "1.0.0"; }
    std::optional<sdk::HclSpec> config_schema() const override;
    Status set_config(std::string_view msgpack) override;
    Result<std::vector<sdk::DeviceGroup>> fingerprint() override;
    int64_t fingerprint_period_ns() const override { return 5'000'000'000; }
    Result<sdk::DeviceReservation> reserve(const std::vector<std::string>& device_ids) override;
    Result<std::vector<sdk::DeviceGroupStats>> stats() override {
        return std::vector<sdk::DeviceGroupStats>();
    }

 private:
    void look();  // with the mutex held

    const std::string root_;
    std::mutex mutex_;
    PciConfig config_;
    std::map<std::pair<size_t, std::string>, RuleMatch>
        found_;  // by rule and id; one that has gone stays, unhealthy
};

}  // namespace drover::devices
