// SPDX-License-Identifier: Apache-2.0
// The plans that wait for the plan applier: highest priority first, then in arrival order.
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

    // Removes and returns up to `most` plans, in order.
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
