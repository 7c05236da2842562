// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/forecast_changes.h"

#include <algorithm>

namespace drover::server {

uint64_t forecast_basis(const model::Forecast& forecast, const State& state) {
    uint64_t digest = 1;
    const auto mix = [&](auto value) { digest = digest * 1'000'003 + static_cast<uint64_t>(value); };
    for (const auto table : {TableId::Nodes, TableId::Quotas, TableId::Namespaces}) mix(state.table(table));
    for (const auto& placed : forecast.placements()) {
        const auto& usage = state.usage_of(placed.node_id());
        mix(usage.placed_index);
        mix(usage.allocs);
    }
    if (const auto& quota = forecast.quota(); !quota.empty())
        mix(use_of_quota(state, quota).allocs + stopping_use_of_quota(state, quota).allocs);
    if (forecast.outcome() == model::Forecast::LAPSED) mix(state.table(TableId::Allocs));
    if (forecast.outcome() == model::Forecast::SERVICES || forecast.outcome() == model::Forecast::UNKNOWN)
        mix(state.table(TableId::Jobs));
    return digest;
}

bool share_capacity(const model::Forecast& a, const model::Forecast& b) {
    if (!a.quota().empty() && a.quota() == b.quota()) return !a.placements().empty();
    return std::ranges::any_of(a.placements(), [&](const auto& placed) {
        return !placed.node_id().empty() && reserves_node(b, placed.node_id());
    });
}

bool same_reservation(const model::Forecast& a, const model::Forecast& b) {
    const auto nodes = [](const model::Forecast& of) {
        std::multiset<std::string_view> ids(of.open_nodes().begin(), of.open_nodes().end());
        for (const auto& placed : of.placements()) ids.insert(placed.node_id());
        return ids;
    };
    return a.start() == b.start() && nodes(a) == nodes(b) && a.holds_guarantee() == b.holds_guarantee() &&
           a.needs_guarantee() == b.needs_guarantee();
}

}  // namespace drover::server
