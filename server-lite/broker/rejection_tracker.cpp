// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/rejection_tracker.h"

#include "base/clock.h"
#include "model/status.h"

namespace drover::server {
namespace {

// Limits how many nodes are marked ineligible per hour. A scheduler bug would affect every node, and must not
// disable the whole cluster.
constexpr size_t kMarkedMax = 10;
constexpr int64_t kMarkedWithinNs = kHour;

void drop_until(std::deque<int64_t>& times, int64_t oldest) {
    while (!times.empty() && times.front() <= oldest) times.pop_front();
}

}  // namespace

std::vector<cmd::Command> RejectionTracker::count(const State& state, const CheckedPlan& plan, int64_t now) {
    std::vector<cmd::Command> out;
    if (plan.refused.empty() || plan.over_quota) return out;
    std::erase_if(times_, [&](const auto& of) { return of.second.back() <= now - window_ns_; });
    drop_until(marked_, now - kMarkedWithinNs);
    for (const auto& [id, reason] : plan.refused) {
        if (const auto node = state.node(id); !node || !node_ready(*node)) continue;
        auto& times = times_[id];
        drop_until(times, now - window_ns_);
        times.push_back(now);
        if (std::ssize(times) < threshold_) continue;
        times.pop_front();
        if (marked_.size() < kMarkedMax) {
            times.clear();
            marked_.push_back(now);
            auto& update = *out.emplace_back().mutable_node_eligibility();
            update.set_node_id(id);
            update.set_eligibility(std::string(model::kNodeIneligible));
            update.mutable_event()->set_subsystem("Scheduler");
            update.mutable_event()->set_timestamp(now);
            update.mutable_event()->set_message(fmt::format(
                "Node marked as ineligible: {} plans for it were rejected within {}; latest reason: {}",
                threshold_, format_duration(window_ns_), reason));
        }
        if (times.empty()) times_.erase(id);
    }
    return out;
}

}  // namespace drover::server
