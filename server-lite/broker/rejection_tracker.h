// SPDX-License-Identifier: Apache-2.0
// Detects nodes on which placements are rejected repeatedly although the node appears to have capacity.
// Unless such a node is made ineligible, every evaluation picks it again and fails. The tracker reads no
// clock; the caller supplies the time.
#pragma once
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "server-lite/broker/plan_check.h"

namespace drover::server {

class RejectionTracker {
 public:
    RejectionTracker(int64_t threshold, int64_t window_ns) : threshold_(threshold), window_ns_(window_ns) {}

    // Counts the plan's rejections, and returns commands that mark nodes ineligible once they reach the
    // threshold. `now` is Unix time.
    std::vector<cmd::Command> count(const State& state, const CheckedPlan& plan, int64_t now);

 private:
    const int64_t threshold_, window_ns_;
    std::map<std::string, std::deque<int64_t>> times_;  // rejection times by node, oldest first
    std::deque<int64_t> marked_;                        // when nodes were made ineligible
};

}  // namespace drover::server
