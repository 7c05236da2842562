// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/restore.h"

#include "base/strings.h"
#include "model/endings.h"
#include "model/next_launch.h"
#include "model/status.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {

bool can_reconcile(const State& state) {
    return has(state, Feature::RestoreProtocol) && !state.on_hold();
}

bool rollback_pending(const State& state, int64_t rolled_back_at, int64_t now) {
    return now >= rolled_back_at && now - rolled_back_at < kRollbackWindowNs && can_reconcile(state) &&
           (!state.last_restore || state.last_restore->time() < rolled_back_at);
}

bool waits_for_nodes(const State& state) {
    return state.last_restore && state.last_restore->waiting();
}

std::vector<NodePtr> missing_nodes(const State& state) {
    return state.nodes.in(Nodes::ByAwaited, Nodes::kYes);
}

size_t count_missing_nodes(const State& state) {
    return state.nodes.count_in(Nodes::ByAwaited, Nodes::kYes);
}

bool owes_inventory(const State& state, const model::Node& node) {
    if (!state.last_restore || node.restore().reported_index() == state.restored) return false;
    const auto level = node.attributes().find("drover.feature_level");
    return level != node.attributes().end() &&
           has(parse_uint(level->second).value_or(0), Feature::RestoreProtocol);
}

bool awaits_services(const State& state, std::string_view node_id) {
    if (!state.last_restore) return false;
    const auto node = state.node(node_id);
    if (!node) return waits_for_nodes(state);  // it may have joined after the snapshot
    return !is_cut_off(node.get()) &&
           (node->restore().awaited() || node->restore().owes_services() || owes_inventory(state, *node));
}

bool awaits_any_services(const State& state) {
    return waits_for_nodes(state) || state.nodes.count_in(Nodes::ByOwesServices, Nodes::kYes) > 0;
}

bool launch_waits_for_nodes(const State& state, const model::Job& job, int64_t now) {
    if (!waits_for_nodes(state)) return false;
    const auto next = model::next_launch(job.periodic(), std::min(now, state.last_restore->time()));
    return next && (*next == 0 || *next > now);
}

std::vector<KeptOnNode> kept_allocs(const State& state, const model::Job& job, std::string_view name) {
    std::vector<KeptOnNode> out;
    state.nodes.each_in(Nodes::ByKeepsAllocs, Nodes::kYes, [&](const NodePtr& node) {
        if (!in_pool(job, *node)) return;
        for (const auto& kept : node->restore().kept())
            if (kept.name() == name && kept.job_id() == job.id() && kept.namespace_() == job.namespace_())
                out.push_back({node, &kept});
    });
    std::ranges::stable_sort(out, std::greater(),
                             [](const KeptOnNode& one) { return one.alloc->create_index(); });
    return out;
}

std::vector<KeptOnNode> offered_disks(const State& state, const model::Job& job, std::string_view name,
                                      const AllocRecord* previous) {
    if (!state.last_restore) return {};
    // An allocation is lost if its node was still missing when the wait ended.
    const auto is_outdated = [&](const auto& brief) {
        return model::ended_since_snapshot(brief.stop_reason) ||
               brief.client_status == model::kAllocClientLost ||
               (brief.server_terminal && brief.alloc_modify_index <= state.restored);
    };
    if (previous && !is_outdated(previous->brief)) return {};
    auto disks = kept_allocs(state, job, name);
    std::erase_if(disks, [&](const KeptOnNode& one) {
        return !one.alloc->sticky_data() ||
               (previous && one.alloc->create_index() <= previous->brief.create_index);
    });
    return disks;
}

}  // namespace drover::server
