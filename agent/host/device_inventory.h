// SPDX-License-Identifier: Apache-2.0
// The devices that one plugin is expected to report, kept across restarts. Not thread-safe.
#pragma once
#include <set>
#include <string>
#include <vector>

#include "drover/device.h"

namespace drover::agent {

class DeviceInventory {
 public:
    using Groups = std::vector<sdk::DeviceGroup>;

    explicit DeviceInventory(std::string file);

    // Returns `found`, and as unhealthy the expected devices that it lacks. `config` identifies the plugin's
    // configuration. A new one may ignore devices on purpose, so the inventory then starts afresh.
    Groups complete(const Groups& found, const std::string& config);
    // Returns the expected devices as draining, for the time before the first report.
    Groups unconfirmed() const;
    // A plugin's first report may be partial, so a device fails its tasks only if it vanishes after this
    // call. Other missing devices are draining.
    void begin_reports() { seen_.clear(); }
    // Removes a missing device, also from `groups`. Returns false if it is not missing.
    bool forget(const std::string& id, Groups& groups);

 private:
    void save();

    const std::string file_;
    std::string config_;
    Groups expected_;
    std::set<std::string> seen_;
    bool unsaved_ = false;
};

}  // namespace drover::agent
