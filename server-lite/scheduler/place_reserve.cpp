// SPDX-License-Identifier: Apache-2.0
// Placer: counts reserved capacity as used, and the capacity of allocations that will have ended as free.
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/scheduler/reservation.h"
#include "server-lite/scheduler/shortage.h"

namespace drover::server {

void Placer::vacate(const AllocRecord& record) {
    change(*record.alloc, -1);
    guarantees_.count(record, -1);
    vacated_.insert(record.alloc->id());
}

void Placer::vacate_quota(const std::vector<AllocEnding>& endings, int64_t time) {
    quota_.vacate_stopping();
    for (const auto& [end, record] : endings)
        if (end.time <= time) quota_.vacate(*record);
}

void Placer::respect(const Reservations& reservations, int64_t start) {
    if (reservations.empty()) return;
    window_ = {start, time_limit_of(job_)};
    reservations_ = reservations;
    quota_.respect(reservations, window_);
    withhold();
}

// Adds the reservations to the nodes that lack them, or on which the job's own allocations have since
// stopped.
void Placer::withhold() {
    if (std::exchange(overriding_, false)) ranking_ = nullptr;
    auto gone = vacated_;
    gone.insert(stopped_.begin(), stopped_.end());
    std::map<std::string_view, Reservations> by_node;
    for (const auto* reservation : reservations_) {
        for (const auto& placed : reservation->placements()) {
            if (!conflicts(*reservation, placed.node_id(), window_)) continue;
            auto& on_node = by_node[placed.node_id()];
            if (on_node.empty() || on_node.back() != reservation) on_node.push_back(reservation);
        }
    }
    for (const auto& [node_id, on_node] : by_node) {
        auto* column = column_of(node_id);
        if (!column) continue;
        const size_t at = index_of(*column);
        const bool outdated = std::exchange(column->own_stops_changed, false);
        if (column->reserved() && !outdated) continue;
        if (column->reserved())
            column->change_usage() = real_usage_.at(at);
        else if (has_guarantee() || !existing_.empty())
            real_usage_[at] = *column->usage;
        if (ranking_ && at < nodes_.size()) ranking_->stale.push_back(at);
        add_reserved_usage(column->change_usage(), state_, *column->node, on_node, gone);
        for (const auto* one : on_node) column->reserved_from = std::max(column->reserved_from, one->start());
    }
}

bool Placer::override_reservations(const PlaceRequest& request) {
    const auto claims = [&](const auto& real) { return !claim_on(request, columns_[real.first]).empty(); };
    if (std::ranges::none_of(real_usage_, claims)) return false;
    for (auto& [at, usage] : real_usage_) {
        columns_[at].change_usage() = std::move(usage);
        columns_[at].reserved_from = 0;
    }
    real_usage_.clear();
    ranking_ = nullptr;
    overriding_ = true;
    return true;
}

bool Placer::explain_reservation(const GroupView& v, const Column& column, Shortages& lacking) const {
    if (!column.reserved() || !room(v, column, state_.usage_of(column.node->id())).exhausted.empty())
        return false;
    lacking.instead("free capacity",
                    "reserved for a job ahead in the queue; only a job whose max_run_duration ends in time "
                    "can use it",
                    *column.node);
    return true;
}

}  // namespace drover::server
