// SPDX-License-Identifier: Apache-2.0
// Announces drains, and checks that they begin on time and catch no batch work by surprise.
#pragma once
#include <map>
#include <optional>
#include <string>

#include "server-lite/state/state.h"
#include "tests/sim/generated/scenario.h"

namespace drover::server::sim::generated {

class Cluster;

// Performs `announce-drain`, and an `undrain` that cancels an announcement. Returns nothing for other steps.
std::optional<bool> change_announcement(Cluster& cluster, const Step& step, const model::Node& node);

class MaintenanceChecker {
 public:
    // Must be called at each step of time in which there is a leader. `before` is the previous state, or
    // null.
    void observe(Cluster& cluster, const State* before, const State& state);

 private:
    std::map<std::string, int> overdue_;  // by node ID: the observations since its drain was due
};

}  // namespace drover::server::sim::generated
