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

void Placer::respect(const Reservations& reservations, int64_t start) {
    if (reservations.empty()) return;
    window_ = {start, time_limit_of(job_)};
    const bool guaranteed = has_guarantee() && may_reclaim(state_, job_);
    Reservations binding;
    for (const auto* one : reservations)
        (guaranteed && one->namespace_() != job_.namespace_() ? overridden_ : binding).push_back(one);
    withhold(binding);
}

void Placer::withhold(const Reservations& reservations) {
    ranking_ = nullptr;
    auto gone = vacated_;
    gone.insert(stopped_.begin(), stopped_.end());
    std::map<std::string_view, Reservations> by_node;
    for (const auto* reservation : reservations) {
        for (const auto& placed : reservation->placements()) {
            if (!conflicts(*reservation, placed.node_id(), window_)) continue;
            auto& on_node = by_node[placed.node_id()];
            if (on_node.empty() || on_node.back() != reservation) on_node.push_back(reservation);
        }
    }
    for (const auto& [node_id, on_node] : by_node) {
        auto* column = column_of(node_id);
        if (!column) continue;
        add_reserved_usage(column->change_usage(), state_, *column->node, on_node, gone);
        column->reserved = true;
    }
}

bool Placer::explain_reservation(const GroupView& v, const Column& column, Shortages& lacking) const {
    if (!column.reserved || !room(v, column, state_.usage_of(column.node->id())).exhausted.empty())
        return false;
    lacking.instead("free capacity",
                    "reserved for a job ahead in the queue; only a job whose max_run_duration ends in time "
                    "can use it",
                    *column.node);
    return true;
}

}  // namespace drover::server
