// SPDX-License-Identifier: Apache-2.0
// Placer: tracks usage as the plan stops and places allocations, and decides which can be updated in place.
#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/scheduler/place_inside.h"

namespace drover::server {
namespace {

bool is_alloc_of(const model::Job& job, const AllocRecord& record) {
    return record.brief.job_id == job.id() && record.brief.ns == job.namespace_();
}

}  // namespace

void Placer::count_use(GroupView& v, const model::Node& node, const std::string& group, int by) {
    const bool same_group = group == v.group->name();
    if (same_group)
        for (auto& spread : v.spreads) spread.count(node, by);
    for (size_t i = 0; i < v.properties.size(); ++i) {
        auto& p = v.properties[i];
        const auto value = same_group || !p.group_only ? resolve_target(p.target, node) : std::nullopt;
        if (!value) continue;
        const int64_t use = p.use[*value] += by;
        if (use <= 0) p.use.erase(*value);
        if (!ranking_ || ranking_->view != &v || std::max(use, use - by) < p.allowed) continue;
        const auto& sharing = ranking_->sharing[i][*value];
        ranking_->stale.insert(ranking_->stale.end(), sharing.begin(), sharing.end());
    }
}

// Adds the allocation to its node's usage (by = 1), or removes it (by = -1).
void Placer::change(const model::Allocation& alloc, int by) {
    if (vacated_.contains(alloc.id())) return;
    auto* column = column_of(alloc.node_id());
    if (column) {
        (by > 0 ? add_usage : subtract_usage)(column->change_usage(), alloc);
        if (const auto real = real_usage_.find(index_of(*column)); real != real_usage_.end())
            (by > 0 ? add_usage : subtract_usage)(real->second, alloc);
        if (ranking_ && index_of(*column) < nodes_.size()) ranking_->stale.push_back(index_of(*column));
    }
    if (alloc.job_id() != job_.id() || alloc.namespace_() != job_.namespace_()) {
        preempted_of_[{alloc.job_id(), alloc.task_group()}] -= by;
        if (by < 0)
            preempted_.insert(alloc.id());
        else
            preempted_.erase(alloc.id());
        return;
    }
    if (column && (column->job_groups[alloc.task_group()] += by) <= 0)
        column->job_groups.erase(alloc.task_group());
    // Allocations on a draining or down node still count for spread and distinct_property.
    if (auto node = column ? column->node : state_.node(alloc.node_id()))
        changes_.push_back({std::move(node), alloc.task_group(), by});
}

void Placer::stopped(const AllocRecord& record) {
    if (!reservations_.empty()) stopped_.insert(record.alloc->id());
    quota_.release(record);
    guarantees_.count(record, -1);
    if (!holds_resources(record)) return;
    change(*record.alloc, -1);
    if (auto* column = is_alloc_of(job_, record) ? column_of(record.brief.node_id) : nullptr)
        column->own_stops_changed = true;
}

void Placer::restored(const AllocRecord& record) {
    stopped_.erase(record.alloc->id());
    quota_.restore(record);
    guarantees_.count(record, 1);
    if (!holds_resources(record)) return;
    change(*record.alloc, 1);
    if (auto* column = is_alloc_of(job_, record) ? column_of(record.brief.node_id) : nullptr)
        column->own_stops_changed = true;
}

void Placer::placed(const model::Allocation& alloc) {
    quota_.add(alloc);
    change(alloc, 1);
}

void Placer::withdrawn(const model::Allocation& alloc) {
    quota_.add(alloc, -1);
    if (ranking_ && !state_.quotas.empty()) ranking_->evictions.clear();  // they depend on quota usage
    change(alloc, -1);
}

bool csi_plugin_down(const model::Node& node, const model::Allocation& alloc) {
    for (const auto& [block, volume] : alloc.volumes()) {
        if (volume.csi_plugin().empty()) continue;
        const auto plugin = node.csi_node_plugins().find(volume.csi_plugin());
        if (plugin == node.csi_node_plugins().end() || !plugin->second.healthy()) return true;
    }
    return false;
}

bool Placer::suits(const model::TaskGroup& group, const model::Node& node, const AllocRecord& record) {
    if (!in_pool(job_, node) || !in_datacenters(job_, node)) return false;
    auto& feasibility = view(group).feasibility;
    if (feasibility.reason(node).empty()) return true;
    const auto& before = *record.job;
    return model::group_update(before, job_, group.name()) == model::GroupUpdate::InPlace &&
           feasibility.allows_update(node,
                                     GroupFeasibility(before, *model::find_group(before, group.name())));
}

AllocSet Placer::staying(const model::TaskGroup& group, const std::vector<AllocPtr>& records) {
    GroupView& v = view(group);
    for (const auto& record : records) stopped(*record);
    AllocSet out;
    for (const auto& record : records) {
        const auto* column = column_of(record->alloc->node_id());
        v.volumes.set_name(record->alloc->name());
        if (!column || !suits(group, *column->node, *record)) continue;
        if (!room(v, *column, *column->usage, record.get()).exhausted.empty()) {
            // Preempted and lost allocations overfill a node until they have stopped. That displaces nobody.
            NodeUsage lasting = *column->usage;
            if (model::runs_to_completion(job_.type())) {  // nor does capacity that is kept for replicas
                lasting = state_.usage_of(column->node->id());
                subtract_usage(lasting, *record->alloc);
            }
            for (const auto& other : state_.node_allocs(column->node->id()))
                if (other->brief.server_terminal && holds_resources(*other))
                    subtract_usage(lasting, *other->alloc);
            if (!room(v, *column, lasting, record.get()).exhausted.empty()) continue;
        }
        restored(*record);
        out.emplace(record->alloc->id(), record);
    }
    // Allocations that cannot stay keep running until their replacements are placed, so count their resources
    // as used again.
    for (const auto& record : records)
        if (!out.contains(record->alloc->id())) restored(*record);
    return out;
}

}  // namespace drover::server
