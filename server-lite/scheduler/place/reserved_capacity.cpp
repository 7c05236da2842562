// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/reserved_capacity.h"

namespace drover::server {

void ReservedCapacity::respect(const Reservations& reservations, RunWindow window) {
    reservations_ = reservations;
    window_ = window;
    withhold();
}

void ReservedCapacity::withhold() {
    if (std::exchange(overridden_, false)) ranker_.invalidate_all();
    const auto gone = gone_allocs();
    std::map<std::string_view, Reservations> by_node;
    for (const auto* reservation : reservations_) {
        for (const auto& placed : reservation->placements()) {
            if (!conflicts(*reservation, placed.node_id(), window_)) continue;
            auto& on_node = by_node[placed.node_id()];
            if (on_node.empty() || on_node.back() != reservation) on_node.push_back(reservation);
        }
    }
    // Only an override, or a stop of one of the job's allocations, needs the real usage again.
    const bool may_be_undone = quota_.headroom().has_guarantee() || !nodes_.job_allocs().empty();
    const auto is_held_by_team = [&](const model::Forecast* one) {
        return one->holds_guarantee() && one->quota() == quota_.headroom().name();
    };
    for (const auto& [node_id, on_node] : by_node) {
        auto* node = nodes_.find(node_id);
        if (!node) continue;
        const size_t at = nodes_.index_of(*node);
        const bool outdated = outdated_.erase(at) > 0;
        if (node->reserved() && !outdated) continue;
        if (node->reserved())
            node->change_usage() = real_usage_.at(at);
        else if (may_be_undone)
            real_usage_[at] = *node->usage;
        if (may_be_undone && !std::ranges::all_of(on_node, is_held_by_team))
            std::ranges::copy_if(on_node, std::back_inserter(overridable_[at] = {}), is_held_by_team);
        ranker_.invalidate(at);
        add_to(*node, on_node, gone);
    }
}

std::set<std::string> ReservedCapacity::gone_allocs() const {
    auto gone = nodes_.vacated();
    gone.insert(stopped_.begin(), stopped_.end());
    return gone;
}

void ReservedCapacity::add_to(CandidateNode& node, const Reservations& on_node,
                              const std::set<std::string>& gone) {
    add_reserved_usage(node.change_usage(), state_, *node.node, on_node, gone);
    for (const auto* one : on_node) node.reserved_from = std::max(node.reserved_from, one->start());
}

bool ReservedCapacity::override_for(const PlaceRequest& request) {
    const auto claims = [&](const auto& one) {
        return !quota_.claim(request, *nodes_[one.first].node).empty();
    };
    if (std::ranges::none_of(overridable_, claims)) return false;
    for (const auto& [at, remaining] : std::exchange(overridable_, {})) {
        nodes_[at].reserved_from = 0;
        if (remaining.empty()) {
            nodes_[at].change_usage() = std::move(real_usage_.extract(at).mapped());
            continue;
        }
        nodes_[at].change_usage() = real_usage_.at(at);
        add_to(nodes_[at], remaining, gone_allocs());
        outdated_.insert(at);  // so that withhold() adds the others again
    }
    ranker_.invalidate_all();
    overridden_ = true;
    return true;
}

bool ReservedCapacity::is_outdated() const {
    return std::ranges::any_of(real_usage_,
                               [this](const auto& real) { return outdated_.contains(real.first); });
}

void ReservedCapacity::count_usage(size_t at, const model::Allocation& alloc, int by) {
    if (const auto real = real_usage_.find(at); real != real_usage_.end())
        (by > 0 ? add_usage : subtract_usage)(real->second, alloc);
}

void ReservedCapacity::count_stop(const std::string& alloc_id, int by) {
    if (reservations_.empty()) return;
    if (by < 0)
        stopped_.insert(alloc_id);
    else
        stopped_.erase(alloc_id);
}

void ReservedCapacity::mark_outdated(size_t at) {
    if (!reservations_.empty()) outdated_.insert(at);
}

}  // namespace drover::server
