// SPDX-License-Identifier: Apache-2.0
// Placer: measures the capacity of nodes for a gang, and confines placement to a topology domain.
#include "server-lite/scheduler/place_inside.h"

namespace drover::server {

void Placer::confine(const std::vector<size_t>& members, std::string reason) {
    if (reason.empty() && outside_domain_.empty()) return;
    outside_domain_ = std::move(reason);
    in_domain_.assign(nodes_.size(), false);
    for (const size_t at : members) in_domain_[at] = true;
    ranking_ = nullptr;
}

bool Placer::may_evict(const model::TaskGroup&) {
    return evicts();
}

std::vector<int64_t> Placer::capacity(const model::TaskGroup& group, const std::vector<std::string>& names,
                                      bool preempting) {
    GroupView& v = view(group);
    const bool overrides = preempting && override_reservations({.group = &group});
    std::vector<int64_t> out(nodes_.size());
    for (size_t at = 0; at < nodes_.size(); ++at) {
        const auto& column = columns_[at];
        if (!v.feasibility.reason(*column.node).empty()) continue;
        std::optional<NodeUsage> changed;  // full nodes need no copy
        const auto edit = [&]() -> NodeUsage& { return changed ? *changed : changed.emplace(*column.usage); };
        if (preempting)
            for (const auto& victim : victims_on(column, claim_on({.group = &group}, column)))
                for (const auto& record : victim->on(column.node->id()))
                    subtract_usage(edit(), *record->alloc);
        for (const auto& name : names) {
            v.volumes.set_name(name);
            const NodeUsage& usage = changed ? *changed : *column.usage;
            std::optional<PlaceOption> option;
            if (!room(v, column, usage).exhausted.empty() || !take(v, column, usage, option).empty()) {
                if (v.volumes.by_name()) continue;
                break;
            }
            ++out[at];
            if (v.distinct_hosts_job || v.distinct_hosts_group) break;
            model::Allocation alloc;
            alloc.set_namespace_(job_.namespace_());
            *alloc.mutable_allocated_resources() = std::move(option->resources);
            add_usage(edit(), alloc);
        }
    }
    if (overrides) withhold();
    return out;
}

}  // namespace drover::server
