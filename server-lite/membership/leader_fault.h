// SPDX-License-Identifier: Apache-2.0
// Decides from the followers' responses whether the leader is the faulty server. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace drover::server {

// What the leader knows about another voter.
struct FollowerView {
    std::string id;
    bool broken = false;                          // it is alive, but calls to it or from it fail
    std::optional<int64_t> clock_offset_ns = {};  // how far its clock is ahead of the leader's
};

struct LeaderFault {
    std::string reason;
    std::string successor;  // a server ID; empty if any will do
};

// Requires a majority of all voters against the leader, or else two servers could blame each other forever.
// One broken link suffices if the leader's certificate is invalid.
std::optional<LeaderFault> find_leader_fault(std::vector<FollowerView> followers, bool certificate_valid);

}  // namespace drover::server
