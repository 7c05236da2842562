// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/freed_capacity.h"

namespace drover::server {
namespace {
// If more nodes than this gain capacity, running the scheduler is cheaper than checking each node.
constexpr size_t kFreedNodesMax = 256;
}  // namespace

bool FreedCapacity::Node::might_fit(const Amounts& need, RunWindow window, const State& state) {
    if (!free.covers(need)) return false;
    uint64_t bits = 0;
    for (size_t i = 0; i < reservations.size(); ++i)
        if (conflicts(*reservations[i], node->id(), window)) bits |= uint64_t{1} << i;
    if (bits == 0) return true;
    const auto [rest, fresh] = unreserved.try_emplace(bits);
    if (fresh) {
        auto conflicting = reservations;
        std::erase_if(conflicting, [&](const auto* one) { return !conflicts(*one, node->id(), window); });
        NodeUsage usage = state.usage_of(node->id());
        add_reserved_usage(usage, state, *node, conflicting);
        rest->second = Amounts::free_on(*node, usage);
    }
    return rest->second.covers(need);
}

void FreedCapacity::on_node(const std::string& id) {
    nodes_[id] = ++epoch_;
    if (nodes_.size() > kFreedNodesMax) forget_nodes();
}

void FreedCapacity::forget_nodes() {
    if (!nodes_.empty()) untracked_until_ = epoch_;
    nodes_.clear();
}

bool FreedCapacity::in_quota_since(const std::string& quota, uint64_t epoch) const {
    const auto found = quotas_.find(quota);
    return found != quotas_.end() && epoch < found->second;
}

std::vector<FreedCapacity::Node> FreedCapacity::nodes(const State& state) const {
    std::vector<Node> out;
    for (const auto& [id, epoch] : nodes_)
        if (const auto node = state.node(id))
            out.push_back({node, epoch, Amounts::free_on(*node, state.usage_of(id))});
    return out;
}

}  // namespace drover::server
