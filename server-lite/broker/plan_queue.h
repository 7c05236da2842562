// SPDX-License-Identifier: Apache-2.0
// PlanQueue: the plans that wait for the applier. Higher priority first, then first come first served.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

namespace drover::server {

template <class Plan>
class PlanQueue {
 public:
    void add(int64_t priority, Plan plan) { waiting_.emplace(priority, std::move(plan)); }
    size_t size() const { return waiting_.size(); }

    // The next ones, in order.
    std::vector<Plan> take(size_t most) {
        std::vector<Plan> next;
        while (!waiting_.empty() && next.size() < most)
            next.push_back(std::move(waiting_.extract(waiting_.begin()).mapped()));
        return next;
    }

 private:
    std::multimap<int64_t, Plan, std::greater<>> waiting_;
};

}  // namespace drover::server
