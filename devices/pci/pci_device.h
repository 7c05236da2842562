// SPDX-License-Identifier: Apache-2.0
// A device plugin for any PCI or character device that matches a configured rule, such as FPGAs, VFIO NICs
// and serial ports.
#pragma once
#include <mutex>

#include "cdi/registry.h"
#include "devices/pci/rules.h"

namespace drover::devices {

class PciDevice final : public sdk::DevicePlugin {
 public:
    // `root` is prepended to paths in /sys and /dev, so that tests can supply fake ones.
    explicit PciDevice(std::string root = "") : root_(std::move(root)) {}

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
    void scan();  // requires mutex_
    // Returns the device files that belong only to other devices. Requires mutex_.
    std::vector<std::string> foreign_nodes(const RuleMatch& own) const;

    const std::string root_;
    std::mutex mutex_;
    PciConfig config_;
    cdi::Registry cdi_;
    // The devices of the last scan, keyed by rule index and device ID.
    std::map<std::pair<size_t, std::string>, RuleMatch> found_;
};

}  // namespace drover::devices
