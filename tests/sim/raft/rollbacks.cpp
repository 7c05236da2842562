// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/raft/rollbacks.h"

#include <algorithm>

namespace drover::sim {

bool Rollbacks::recovering() const {
    return std::any_of(cluster_.servers().begin(), cluster_.servers().end(),
                       [](const auto& server) { return server.second->disk.state.recovering; });
}

bool Rollbacks::needs_operator() const {
    return recovering() &&
           std::any_of(cluster_.servers().begin(), cluster_.servers().end(), [](const auto& server) {
               return server.second->up() && !server.second->core().unanimity_suffices();
           });
}

bool Rollbacks::restore(Server& server) {
    const auto found = copies_.find(server.id());
    // Roll back one server at a time, since two may hold the only replicas of a committed entry.
    if (found == copies_.end() || (recovering() && !server.disk.state.recovering)) return false;
    Disk disk = found->second;
    if (!cluster_.redundant_since(std::max(disk.state.commit, disk.snapshot.index))) return false;
    disk.state.recovering = true;
    cluster_.roll_back(server, std::move(disk));
    return true;
}

}  // namespace drover::sim
