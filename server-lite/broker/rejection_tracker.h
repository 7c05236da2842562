// SPDX-License-Identifier: Apache-2.0
// Rejections: finds nodes for which plans are refused again and again although they look as if they had room.
// Every evaluation would pick such a node anew, and fail. Pure: the time comes with the call.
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

    // What makes those nodes ineligible that have reached the threshold with this plan. `now` is unix time.
    std::vector<cmd::Command> count(const State& state, const CheckedPlan& plan, int64_t now);

 private:
    const int64_t threshold_, window_ns_;
    std::map<std::string, std::deque<int64_t>> times_;  // by node, the oldest first
    std::deque<int64_t> marked_;                        // when nodes were made ineligible
};

}  // namespace drover::server
