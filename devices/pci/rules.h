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
};
struct PciConfig {
    std::vector<PciRule> rules;
};
const sdk::Schema<PciConfig>& pci_schema();
Status check_rule(const PciRule& rule);

struct RuleMatch {
    sdk::Device device;              // the ID is the PCI address or the path
    std::vector<std::string> nodes;  // device files in /dev
    std::string exclusive;           // devices with the same key cannot go to different tasks
};
// `root` is a prefix for /sys and /dev, for tests.
std::vector<RuleMatch> find_matches(const PciRule& rule, const std::string& root);

}  // namespace drover::devices
