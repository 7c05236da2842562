// SPDX-License-Identifier: Apache-2.0
// Cluster invariants that must hold under any fault. They recompute usage from the allocations instead of
// trusting the scheduler's totals.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "server-lite/log/consensus.h"
#include "server-lite/state/state.h"

namespace drover::server::sim {

class Checks {
 public:
    void check(const std::vector<raft::Standing>& servers);
    void check(const State& state, int64_t now);
    const std::vector<std::string>& findings() const { return findings_; }

 private:
    void check_node(const State& state, const model::Node& node);
    // Records a condition that is allowed temporarily. It becomes a finding if it persists too long.
    void note_transient(const std::string& what, int64_t now);

    std::map<uint64_t, std::string> leaders_;  // by term
    std::map<std::string, int64_t> since_, since_before_;
    std::vector<std::string> findings_;
};

}  // namespace drover::server::sim
