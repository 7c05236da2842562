// SPDX-License-Identifier: Apache-2.0
// The PCI plugin's rules, and how they match PCI and character devices.
#pragma once
#include "drover/config.h"
#include "drover/device.h"

namespace drover::devices {

struct PciRule {
    std::string name;  // "vendor/type/model", as requested in jobs
    // Selects PCI devices by their sysfs attributes. IDs are hexadecimal, and class_id may be a prefix.
    std::string vendor_id, device_id, class_id, driver;
    std::vector<std::string> paths;  // selects character devices instead, such as "/dev/ttyUSB*"
    int64_t replicas = 1;
    sdk::StringMap attributes;
    std::string cdi_kind;  // "vendor/class" of the CDI specification to apply, if any
    bool accelerator = false;
};
struct PciConfig {
    std::vector<PciRule> rules;
};
const sdk::Schema<PciConfig>& pci_schema();
Status check_rule(const PciRule& rule);

struct RuleMatch {
    sdk::Device device;              // its ID is the PCI address or a character device's path
    std::vector<std::string> nodes;  // device files in /dev
    // Identifies the underlying hardware, such as an IOMMU group. Devices that have the same value cannot be
    // given to different tasks.
    std::string exclusive;
};
// `root` is prepended to paths in /sys and /dev, so that tests can supply fake ones.
std::vector<RuleMatch> find_matches(const PciRule& rule, const std::string& root);

}  // namespace drover::devices
