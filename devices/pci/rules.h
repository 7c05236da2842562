// SPDX-License-Identifier: Apache-2.0
// An operator's rules for PCI and character devices, and what each finds on this machine.
#pragma once
#include "drover/config.h"
#include "drover/device.h"

namespace drover::devices {

struct PciRule {
    std::string name;  // "vendor/type/model", as jobs ask for it
    // Either PCI devices, by what sysfs says of them (hexadecimal; a class may be only its beginning) ...
    std::string vendor_id, device_id, class_id, driver;
    std::vector<std::string> paths;  // ... or character devices: "/dev/ttyUSB*"
    int64_t replicas = 1;
    sdk::StringMap attributes;
};
struct PciConfig {
    std::vector<PciRule> rules;
};
const sdk::Schema<PciConfig>& pci_schema();
Status check_rule(const PciRule& rule);

struct RuleMatch {
    sdk::Device device;              // its id is the PCI address, or the path
    std::vector<std::string> nodes;  // in /dev
    std::string exclusive;           // the same for two that cannot be given to different tasks
};
// `root` stands before /sys and /dev.
std::vector<RuleMatch> find_matches(const PciRule& rule, const std::string& root);

}  // namespace drover::devices
