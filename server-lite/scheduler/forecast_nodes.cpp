// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/forecast_nodes.h"

#include <algorithm>
#include <numeric>

#include "server-lite/scheduler/place/feasible.h"

namespace drover::server {

ForecastNodes::ForecastNodes(const ScheduleInput& input, const ForecastDemand& demand)
    : state_(*input.state), queue_(*input.queue), demand_(demand), job_(demand.job), now_(input.now) {
    std::vector<bool> feasible(cache_->entries.size());
    for (const auto* group : demand_.groups) {
        GroupFeasibility feasibility(job_, *group, &state_);
        const bool by_kind = feasibility.same_for_a_kind();
        std::vector<std::optional<bool>> kinds(cache_->kinds.size());
        for (size_t i = 0; i < feasible.size(); ++i) {
            const auto& node = *cache_->entries[i].node;
            auto& known = kinds[cache_->entries[i].kind];
            if (!known || !by_kind)
                known = in_pool(job_, node) && in_datacenters(job_, node) && feasibility.reason(node).empty();
            if (*known) feasible[i] = true;
        }
    }
    std::set<std::string_view> previous;
    for (const auto& placed : queue_.previous().placements()) previous.insert(placed.node_id());
    for (size_t i = 0; i < feasible.size(); ++i) {
        const auto& entry = cache_->entries[i];
        if (!feasible[i] || !entry.available.exhausted_by(demand_.need.plain).empty()) continue;
        const auto availability = availability_of(*entry.node, now_);
        if (drain_rule_.first_start(availability, now_) == kNeverEnds) continue;
        // A node that has left without notice looks empty, but may be gone for good.
        if (availability.assumed && !previous.contains(entry.id)) continue;
        nodes_.push_back({entry.node.get(), entry.hardware.get(), &state_.usage_of(entry.id),
                          previous.contains(entry.id), availability});
    }
    for (auto& candidate : nodes_) candidate.full_now = is_full_now(candidate);
    std::ranges::stable_sort(
        nodes_, {}, [](const Candidate& one) { return std::pair(!one.previous, one.usage->allocs); });
    for (const auto& reservation : queue_.reservations())
        for (const auto& placed : reservation.placements())
            reserved_[placed.node_id()].emplace_back(&reservation, &placed);
    for (const auto& record : state_.job_allocs(job_.namespace_(), job_.id()))
        if (holds_resources(*record)) own_nodes_.insert(record->brief.node_id);
}

void ForecastNodes::read_endings(size_t count, const EndFinder& end_of) {
    for (; nodes_read_ < count; ++nodes_read_) {
        auto& candidate = nodes_[nodes_read_];
        state_.allocs.each_in(Allocs::ByNode, candidate.node->id(), [&](const AllocPtr& record) {
            if (holds_resources(*record) && !demand_.is_fellow_member(*record))
                candidate.endings.push_back(
                    {end_on_node(*candidate.node, *record, end_of(record)), record.get()});
        });
        std::ranges::sort(candidate.endings, {}, [](const AllocEnding& one) { return one.end.time; });
        candidate.outlook.reset();
    }
}

// Returns the end of the last reservation that leaves too little of the node.
int64_t ForecastNodes::reserved_until(const model::Node& node) const {
    int64_t until = now_;
    const auto on_node = reserved_.find(node.id());
    if (on_node == reserved_.end()) return until;
    for (const auto& [reservation, placed] : on_node->second) {
        auto rest = Amounts::free_on(node, {});
        rest.add(*placed, -1);
        if (!rest.covers(demand_.need) && conflicts(*reservation, node.id(), {now_, time_limit_}))
            until = std::max(until, expected_end(*reservation).time);
    }
    return until;
}

int64_t ForecastNodes::lower_bound() {
    std::vector<int64_t> slots;  // when each further allocation could fit
    for (auto& candidate : nodes_) {
        auto free = Amounts::free_on(*candidate.node, *candidate.usage);
        int64_t time = reserved_until(*candidate.node);
        auto next = candidate.endings.begin();
        for (size_t count = 0; count < demand_.allocations;) {
            if (free.covers(demand_.need, static_cast<int64_t>(count) + 1)) {
                time = drain_rule_.first_start(candidate.availability, time);
                if (time == kNeverEnds) break;
                if (count++ == 0) candidate.usable_at = time;
                slots.push_back(time);
                continue;
            }
            if (next == candidate.endings.end() || next->end.time == kNeverEnds) break;
            time = std::max(time, next->end.time);
            free.add(*next++->record->alloc);
        }
    }
    if (slots.size() < demand_.allocations) return kNeverEnds;
    const auto last = slots.begin() + static_cast<ptrdiff_t>(demand_.allocations) - 1;
    std::ranges::nth_element(slots, last);
    return *last;
}

bool ForecastNodes::is_full_now(const Candidate& candidate) const {
    auto free = Amounts::free_on(*candidate.node, *candidate.usage);
    const auto parts = candidate.hardware->free_parts(*candidate.usage);
    free.device_parts = std::accumulate(parts.begin(), parts.end(), int64_t{0});
    return !free.covers(demand_.need);
}

const NodeOutlook& ForecastNodes::outlook_of(Candidate& candidate) {
    if (!candidate.outlook)
        candidate.outlook =
            std::make_unique<NodeOutlook>(*candidate.node, *candidate.hardware, *candidate.usage,
                                          candidate.endings, reserved_[candidate.node->id()]);
    return *candidate.outlook;
}

std::optional<ForecastNodes::NodeIds> ForecastNodes::relevant_at(int64_t time, int64_t wanted) {
    int64_t found = own_nodes_.empty() ? 0 : wanted;  // the plan may stop the job's own allocations
    NodeIds relevant = own_nodes_;
    for (auto& candidate : nodes_) {
        if (candidate.usable_at > time && candidate.full_now) continue;
        if (!drain_rule_.allows(candidate.availability, time)) continue;
        const auto& outlook = outlook_of(candidate);
        const int64_t most = std::max<int64_t>(1, wanted - found);
        int64_t count = 0;
        while (count < most && outlook.might_fit(demand_.need, count + 1, {time, time_limit_})) ++count;
        found += count;
        if (count > 0 || !candidate.full_now) relevant.insert(candidate.node->id());
    }
    return found < wanted ? std::nullopt : std::optional(std::move(relevant));
}

void ForecastNodes::note_unavailable(model::Forecast& out) const {
    for (const auto& candidate : nodes_) {
        if (drain_rule_.allows(candidate.availability, now_)) continue;
        const int64_t back = candidate.availability.away_until;
        const bool awaited = reserves_node(out, candidate.node->id());
        if (awaited && (out.expires_at() == 0 || back < out.expires_at())) out.set_expires_at(back);
        const bool idles = !is_away(candidate) && !candidate.full_now;
        if ((awaited && back == out.start()) || (idles && out.description().empty()))
            out.set_description(describe_outage(*candidate.node, job_, now_));
    }
}

bool ForecastNodes::relies_on_estimate(const Candidate& candidate, int64_t start) const {
    const auto guessed = [&](ExpectedEnd end) { return end.estimated && end.time <= start; };
    const auto on_node = reserved_.find(candidate.node->id());
    return std::ranges::any_of(candidate.endings, guessed, &AllocEnding::end) ||
           (on_node != reserved_.end() && std::ranges::any_of(on_node->second, [&](const auto& one) {
                return guessed(expected_end(*one.first));
            }));
}

void ForecastNodes::leave_open(model::Forecast& out) const {
    std::vector<const Candidate*> own;
    size_t closed = 0;
    for (const auto& candidate : nodes_) {
        const auto& id = candidate.node->id();
        const auto on_node = reserved_.find(id);
        if (on_node != reserved_.end() && std::ranges::any_of(on_node->second, [&](const auto& one) {
                return is_distant(*one.first) && conflicts(*one.first, id, {});
            }))
            ++closed;
        else if (reserves_node(out, id))
            own.push_back(&candidate);
    }
    std::ranges::stable_sort(own, std::greater(), &Candidate::usable_at);
    for (const auto* candidate : own)
        if (++closed > nodes_.size() / 2) out.add_open_nodes(candidate->node->id());
}

}  // namespace drover::server
