// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/version_placers.h"

#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/state/feature_level.h"

namespace drover::server::detail {

Placer& VersionPlacers::placer_of(const JobPtr& earlier) {
    if (!earlier) return *work_.placer;
    if (!placer_ || version_ != earlier) {
        placer_ = std::make_unique<Placer>(work_.state, *earlier, work_.seeded, false, work_.now);
        version_ = earlier;
        stops_seen_ = placements_seen_ = 0;
        std::set<std::string_view> ids;
        for (const size_t at : domain_) ids.insert(work_.placer->nodes()[at]->id());
        std::vector<size_t> members;
        for (size_t at = 0; at < placer_->nodes().size(); ++at)
            if (ids.contains(placer_->nodes()[at]->id())) members.push_back(at);
        placer_->confine(members, outside_domain_);
    }
    const auto& plan = work_.out.plan;
    while (stops_seen_ < plan.stops_size())
        placer_->stopped(*work_.state.alloc(plan.stops(stops_seen_++).alloc_id()));
    while (placements_seen_ < plan.placements_size()) placer_->placed(plan.placements(placements_seen_++));
    return *placer_;
}

std::optional<PlaceOption> VersionPlacers::select(const PlaceWish& wish, PlaceRequest request,
                                                  model::AllocationMetric& metric, const Steer& steer,
                                                  const std::set<std::string>& avoided_nodes) {
    Placer& placer = placer_of(wish.earlier);
    if (wish.earlier && wish.stop) placer.stopped(*wish.stop->alloc);
    request.replaces = wish.previous.get();
    if (steer) steer(placer, request);
    for (const auto& node_id : avoided_nodes) placer.set_avoided(node_id, true);
    auto option = placer.select(request, metric);
    for (const auto& node_id : avoided_nodes) placer.set_avoided(node_id, false);
    if (wish.earlier && wish.stop) placer.restored(*wish.stop->alloc);
    if (wish.earlier && !option) work_.earlier_version_blocked = true;
    return option;
}

void VersionPlacers::record(const PlaceWish& wish, const std::string& alloc_id) {
    if (!wish.earlier) return;
    recorded_.insert(alloc_id);
    auto& plan = work_.out.plan;
    if (!has(work_.state, Feature::VersionFallback))
        plan.add_as_before(alloc_id);
    else
        (*plan.mutable_earlier_versions())[alloc_id] = wish.earlier->job_modify_index();
}

void VersionPlacers::withdraw(const std::string& alloc_id) {
    placer_ = nullptr;
    if (recorded_.erase(alloc_id) == 0) return;
    auto& plan = work_.out.plan;
    if (plan.mutable_earlier_versions()->erase(alloc_id) == 0) plan.mutable_as_before()->RemoveLast();
}

void VersionPlacers::confine(const std::vector<size_t>& members, const std::string& reason) {
    if (reason.empty() && outside_domain_.empty()) return;
    work_.placer->confine(members, reason);
    domain_ = members;
    outside_domain_ = reason;
    placer_ = nullptr;
}

}  // namespace drover::server::detail
