// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/candidate_nodes.h"

#include <numeric>

#include "model/status.h"
#include "server-lite/scheduler/place/availability.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {

CandidateNodes::CandidateNodes(const State& state, const model::Job& job, Seeded& seeded, int64_t now,
                               const FutureStart* future)
    : job_(job), cache_(node_cache_of(state)), job_allocs_(state.job_allocs(job.namespace_(), job.id())) {
    add_eligible(state, seeded, future);
    apply_announced_drains(now, future ? future->time : now);
    add_ineligible(state);
    for (const auto& record : job_allocs_)
        if (auto* candidate = holds_resources(*record) ? find(record->alloc->node_id()) : nullptr)
            ++candidate->job_groups[record->alloc->task_group()];
}

void CandidateNodes::add_eligible(const State& state, Seeded& seeded, const FutureStart* future) {
    std::vector<bool> taken;  // by kind
    for (const auto& kind : cache_->kinds) {
        const auto& node = *kind.sample;
        if (in_pool(job_, node)) in_pool_ += kind.nodes;
        taken.push_back(in_pool(job_, node) && node_ready(node) && in_datacenters(job_, node));
        if (taken.back()) eligible_by_datacenter_[node.datacenter()] += kind.nodes;
    }
    std::vector<const NodeCache::Entry*> sorted;
    sorted.reserve(cache_->entries.size());
    for (const auto& entry : cache_->entries)
        if (taken[entry.kind] || (future && future->returned_nodes.contains(entry.id)))
            sorted.push_back(&entry);
    std::vector<size_t> order(sorted.size());
    std::iota(order.begin(), order.end(), 0);
    for (size_t i = order.size(); i > 1; --i) std::swap(order[i - 1], order[seeded.below(i)]);
    by_id_.resize(sorted.size());
    eligible_.reserve(sorted.size());
    all_.reserve(sorted.size());
    const NodeUsage* idle = &state.usage_of("");
    for (const size_t at : order) {
        // In random order, each entry of a large cluster misses the CPU's cache.
        constexpr size_t kPrefetchDistance = 8;
        if (const size_t ahead = all_.size() + kPrefetchDistance; ahead < order.size()) {
            __builtin_prefetch(&sorted[order[ahead]]->id);
            __builtin_prefetch(&sorted[order[ahead]]->conditions);
            __builtin_prefetch(&by_id_[order[ahead]]);
        }
        const auto& entry = *sorted[at];
        any_gpus_ |= entry.has_gpus;
        by_id_[at] = {entry.id, all_.size()};
        if (entry.has_maintenance) announced_.push_back(all_.size());
        // Shares the NodeCache's reference count, which is in the CPU cache while each node's own is not.
        eligible_.emplace_back(cache_, entry.node.get());
        all_.push_back({eligible_.back(), entry.available, entry.allocs_max, entry.kind, entry.hardware.get(),
                        idle, entry.has_gpus});
        all_.back().disk_pressure = entry.disk_pressure;
        all_.back().conditions = entry.conditions.get();
    }
    auto next = by_id_.begin();
    state.usage.each([&](std::string_view id, const UsagePtr& usage) {
        while (next != by_id_.end() && next->first < id) ++next;
        if (next == by_id_.end() || next->first != id) return;
        auto& candidate = all_[next++->second];
        candidate.usage = usage.get();
        if (candidate.has_gpus) candidate.hardware->cache_free_parts(usage);
    });
}

void CandidateNodes::apply_announced_drains(int64_t now, int64_t start) {
    if (announced_.empty() || model::runs_on_every_node(job_.type())) return;
    const DrainRule rule(job_, job_allocs_);
    for (const size_t at : announced_) {
        const auto availability = availability_of(*all_[at].node, now);
        if (rule.allows(availability, start))
            all_[at].drain_ahead = rule.runs_into_drain(availability, start);
        else
            all_[at].closed = kDrainAnnounced;
    }
}

void CandidateNodes::add_ineligible(const State& state) {
    std::map<std::string_view, NodePtr> others;
    for (const auto& record : job_allocs_)
        if (holds_resources(*record) && !find(record->alloc->node_id()))
            if (auto node = state.node(record->alloc->node_id())) others.emplace(node->id(), node);
    for (const auto& [id, node] : others) {
        by_id_.emplace_back(id, all_.size());
        const auto& entry = *std::ranges::lower_bound(cache_->entries, id, {}, &NodeCache::Entry::id);
        all_.push_back(
            {node, entry.available, entry.allocs_max, 0, entry.hardware.get(), &state.usage_of(id)});
        all_.back().conditions = entry.conditions.get();
    }
    std::inplace_merge(by_id_.begin(), by_id_.begin() + std::ssize(eligible_), by_id_.end());
}

const CandidateNode* CandidateNodes::find(std::string_view node_id) const {
    const auto at = std::ranges::lower_bound(by_id_, node_id, {}, [](const auto& one) { return one.first; });
    return at == by_id_.end() || at->first != node_id ? nullptr : &all_[at->second];
}

CandidateNode* CandidateNodes::find(std::string_view node_id) {
    return const_cast<CandidateNode*>(std::as_const(*this).find(node_id));
}

void CandidateNodes::put_counts(model::AllocationMetric& metric) const {
    metric.set_nodes_in_pool(in_pool_);
    metric.set_node_pool(job_.node_pool());
    metric.mutable_nodes_available()->insert(eligible_by_datacenter_.begin(), eligible_by_datacenter_.end());
}

}  // namespace drover::server
