// SPDX-License-Identifier: Apache-2.0
// One run of the simulation: a cluster of one to seven servers to which everything happens that can happen,
// by the chance of one seed; then the trouble ends, and the cluster must work.
#pragma once
#include <cstdint>

namespace drover::sim {

struct Outcome {
    uint64_t committed = 0;
    uint64_t reads = 0;
    uint64_t crashes = 0;
    uint64_t snapshots = 0;  // taken over from a leader
    uint64_t changes = 0;    // of the members
    uint64_t transfers = 0;
    uint64_t losses = 0;  // of servers, for good
    uint64_t rollbacks = 0;
};

// Throws Violation. With `trace`, tells on stdout what happens.
Outcome simulate(uint64_t seed, bool trace);

}  // namespace drover::sim
