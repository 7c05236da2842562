// SPDX-License-Identifier: Apache-2.0
// What must hold of a cluster at every moment, whatever fails. The checks count for themselves, from the
// allocations, and use none of the sums that the scheduler keeps.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "server-lite/log/consensus.h"
#include "server-lite/state/state.h"

namespace drover::server::sim {

class Checks {
 public:
    void look(const std::vector<raft::Standing>& servers);
    void look(const State& state, int64_t now);
    const std::vector<std::string>& findings() const { return findings_; }

 private:
    void look_at_node(const State& state, const model::Node& node);
    // For what may be so for a while: a finding when it is at each look for too long.
    void lasts(const std::string& what, int64_t now);

    std::map<uint64_t, std::string> leaders_;  // by term
    std::map<std::string, int64_t> since_, since_before_;
    std::vector<std::string> findings_;
};

}  // namespace drover::server::sim
