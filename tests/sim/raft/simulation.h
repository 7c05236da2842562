// SPDX-License-Identifier: Apache-2.0
// One simulation run: injects random faults, determined by a seed, into a cluster of one to seven servers.
// Then the faults stop, and the cluster must make progress.
#pragma once
#include <cstdint>

namespace drover::sim {

struct Outcome {
    uint64_t committed = 0;
    uint64_t reads = 0;
    uint64_t crashes = 0;
    uint64_t snapshots = 0;  // snapshots that followers installed from a leader
    uint64_t changes = 0;    // membership changes
    uint64_t transfers = 0;
    uint64_t losses = 0;  // servers lost permanently
    uint64_t rollbacks = 0;
};

// Runs one simulation, and throws Violation if it fails. If `trace` is set, prints each event to stdout.
Outcome simulate(uint64_t seed, bool trace);

}  // namespace drover::sim
