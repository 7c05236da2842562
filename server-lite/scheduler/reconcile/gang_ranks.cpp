// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/gang_ranks.h"

#include <google/protobuf/util/message_differencer.h>

#include "model/status.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/hardware/constraints.h"
#include "server-lite/scheduler/reconcile/gang_end.h"
#include "server-lite/state/feature_level.h"

namespace drover::server::detail {
namespace {

// A gang larger than this lists only its first member's address. Every member stores the list, so the total
// size grows quadratically.
constexpr int64_t kListedMembersMax = 128;

}  // namespace

void assign_gang_ranks(Work& work, const std::string& gang, const std::vector<std::string>& warnings) {
    model::AllocGang all;
    if (has(work.state, Feature::GangWarnings))
        all.mutable_warnings()->Assign(warnings.begin(), warnings.end());
    std::map<std::string, std::pair<int64_t, int64_t>> ranks;  // by group: first rank and count
    for (const auto& group : work.job->task_groups()) {
        if (group.gang() != gang) continue;
        ranks[group.name()] = {all.size(), group.count()};
        all.set_size(all.size() + group.count());
    }
    const auto rank_of = [&ranks](const model::Allocation& alloc) -> int64_t {
        const auto group = ranks.find(alloc.task_group());
        const int64_t index = model::alloc_index(alloc.name());
        return group == ranks.end() || index < 0 || index >= group->second.second
                   ? -1
                   : group->second.first + index;
    };
    auto& plan = work.out.plan;
    std::set<std::string> dealt_with;
    for (const auto& stop : plan.stops()) dealt_with.insert(stop.alloc_id());
    std::vector<AllocPtr> staying;
    for (const auto& record : work.state.job_allocs(work.job->namespace_(), work.job->id()))
        if (!model::terminal(*record->alloc) && !dealt_with.contains(record->alloc->id()) &&
            rank_of(*record->alloc) >= 0)
            staying.push_back(record);

    while (all.members_size() < (all.size() <= kListedMembersMax ? all.size() : 1)) all.add_members();
    const auto list = [&](const model::Allocation& alloc) {
        const auto node = work.state.node(alloc.node_id());
        const int64_t rank = rank_of(alloc);
        if (!node || rank < 0 || rank >= all.members_size()) return;
        auto& member = *all.mutable_members(static_cast<int>(rank));
        const auto& ports = alloc.allocated_resources().shared().ports();
        member.set_address(ports.empty() ? address_of(*node, "") : ports[0].host_ip());
        if (has_init_task(*work.job, alloc.task_group())) member.set_node_name(node->name());
        member.clear_ports();
        for (const auto& port : ports) (*member.mutable_ports())[port.label()] = port.value();
    };
    for (const auto& record : staying) list(*record->alloc);
    for (const auto& alloc : plan.placements()) list(alloc);

    for (auto* allocs : {plan.mutable_placements(), plan.mutable_updates()})
        for (auto& alloc : *allocs) {
            if (rank_of(alloc) < 0) continue;
            all.set_rank(rank_of(alloc));
            *alloc.mutable_gang() = all;
            dealt_with.insert(alloc.id());
        }
    const bool has_new_deadline = gang_resumption_time(work, gang) != 0;
    for (const auto& record : staying) {
        const auto& alloc = *record->alloc;
        const auto node = work.state.node(alloc.node_id());
        all.set_rank(rank_of(alloc));
        all.set_deadline(alloc.gang().deadline());
        const bool is_current =
            !has_new_deadline && google::protobuf::util::MessageDifferencer::Equals(all, alloc.gang());
        // Do not update a member of an older job version, because the in-place update would also change its
        // version. Also skip members on nodes that are not ready, where the update would be rejected.
        if (dealt_with.contains(alloc.id()) || record->job->version() != work.job->version() || !node ||
            !node_ready(*node) || is_current)
            continue;
        *(*plan.add_updates() = record->alloc.whole()).mutable_gang() = all;
    }
}

}  // namespace drover::server::detail
