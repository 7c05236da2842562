// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/surge.h"

#include <algorithm>

#include "model/endings.h"
#include "model/status.h"
#include "model/wire_fields.h"
#include "server-lite/serving/serving.h"

namespace drover::server {

bool accepts_surge(const model::TaskGroup& group) {
    const auto is_writable = [](const auto& volume) { return !volume.second.read_only(); };
    const bool is_exclusive = group.ephemeral_disk().sticky() || group.ephemeral_disk().migrate() ||
                              std::ranges::any_of(group.volumes(), is_writable) ||
                              (group.disconnect().has_replace() && !group.disconnect().replace());
    const bool reports_health = group.has_migrate() && group.migrate().health_check() != "manual" &&
                                group.update().health_check() != "manual";
    return group.update().canary() > 0 && group.gang().empty() && !is_exclusive && reports_health;
}

bool awaits_surge(const model::Allocation& alloc) {
    return alloc.desired_transition().replace_first() && !model::terminal(alloc) &&
           alloc.next_allocation().empty();
}

bool has_surged(const model::Allocation& alloc) {
    return alloc.desired_transition().replace_first() && !model::terminal(alloc) &&
           !alloc.next_allocation().empty();
}

bool serves_until_replaced(const State& state, const AllocPtr& record) {
    const auto next = latest_replacement(state, record);
    const bool is_wanted = !next->brief.server_terminal || model::lacks_successor(*next->alloc);
    return next != record && is_wanted && !next->brief.healthy.value_or(false) &&
           !record->alloc->desired_transition().migrate() &&
           !is_cut_off(state.node(record->brief.node_id).get());
}

AllocPtr surged_predecessor(const State& state, const AllocRecord& record) {
    constexpr int kPreviousLink = model::Allocation::kPreviousAllocationFieldNumber;
    auto previous = state.alloc(model::wire_text(record.alloc.bytes(), kPreviousLink));
    for (uint64_t newer = record.brief.create_index; previous && previous->brief.create_index < newer;) {
        if (!previous->brief.terminal() && has_surged(*previous->alloc)) return previous;
        newer = previous->brief.create_index;
        previous = state.alloc(model::wire_text(previous->alloc.bytes(), kPreviousLink));
    }
    return nullptr;
}

}  // namespace drover::server
