// SPDX-License-Identifier: Apache-2.0
// Creates, updates and deletes node pools.
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

constexpr size_t kNodePoolsMax = 10'000;

bool pool_needs_row(const State& state, const std::string& name) {
    return has(state, Feature::NodePools) && !name.empty() && !is_built_in_pool(name) &&
           !state.node_pools.get(name);
}

}  // namespace

Status node_pool_upsert(StateWriter& w, const model::NodePool& pool) {
    if (!w.state().node_pools.get(pool.name()) && w.state().node_pools.size() >= kNodePoolsMax)
        return make_error(Code::InvalidArgument, "the limit of {} node pools is reached: delete one",
                          kNodePoolsMax);
    put_row<NodePools>(w, pool);
    return {};
}

Status node_pool_remove(StateWriter& w, const std::string& name) {
    if (node_pools_in_use(w.state()).contains(name))
        return make_error(Code::FailedPrecondition,
                          "node pool {:?} has nodes or live jobs: remove them first", name);
    w.remove<NodePools>(name);
    return {};
}

Status ensure_node_pool(StateWriter& w, const std::string& name) {
    return pool_needs_row(w.state(), name) ? node_pool_upsert(w, new_node_pool(name, w.index())) : Status();
}

void migrate_node_pools(StateWriter& w) {
    for (const auto& name : node_pools_in_use(w.state()))
        if (pool_needs_row(w.state(), name)) put_row<NodePools>(w, new_node_pool(name, w.index()));
}

}  // namespace drover::server
