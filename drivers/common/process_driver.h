// SPDX-License-Identifier: Apache-2.0
// The SDK's driver of processes, as the bundled drivers use it.
#pragma once
#include "drover/process_driver.h"

namespace drover::drivers {

// Returns the fingerprint of a driver that is installed and enabled, but whose tasks would all fail.
inline sdk::Fingerprint cannot_start_tasks(const std::string& reason) {
    return {.attributes = {},
            .health = sdk::Health::Unhealthy,
            .description = "cannot start tasks: " + reason,
            .error = ""};
}

class ProcessDriver : public sdk::ProcessDriver {
 public:
    std::string version() const override { return "0.1.0"; }
};

}  // namespace drover::drivers
