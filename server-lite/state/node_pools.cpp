// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/node_pools.h"

#include "model/status.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

RowPtr<NodePools> built_in_pool(std::string_view name, const char* description) {
    auto pool = new_node_pool(name, 1);
    pool.set_description(description);
    return std::make_shared<const model::NodePool>(std::move(pool));
}

const model::NodePoolSchedulerConfiguration& pool_settings(const State& state, const model::Job& job) {
    const auto* pool = state.node_pools.find(job.node_pool());
    return (pool ? **pool : model::NodePool::default_instance()).scheduler_configuration();
}

}  // namespace

bool is_built_in_pool(std::string_view name) {
    return name == model::kNodePoolAll || name == model::kNodePoolDefault;
}

model::NodePool new_node_pool(std::string_view name, uint64_t index) {
    model::NodePool pool;
    pool.set_name(std::string(name));
    pool.set_node_identity_ttl(kDefaultNodeIdentityTtl);
    pool.set_create_index(index);
    pool.set_modify_index(index);
    return pool;
}

Rows<NodePools> all_node_pools(const State& state) {
    auto pools = state.node_pools;
    pools.put(built_in_pool(model::kNodePoolAll, "Node pool with all nodes in the cluster."));
    pools.put(built_in_pool(model::kNodePoolDefault, "Default node pool."));
    if (has(state, Feature::NodePools)) return pools;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (pools.get(node->node_pool())) return;
        pools.put(
            std::make_shared<const model::NodePool>(new_node_pool(node->node_pool(), node->create_index())));
    });
    return pools;
}

uint64_t node_pools_index(const State& state) {
    return state.table(has(state, Feature::NodePools) ? TableId::NodePools : TableId::Nodes);
}

std::set<std::string> node_pools_in_use(const State& state) {
    std::set<std::string> names;
    state.nodes.each([&](std::string_view, const NodePtr& node) { names.insert(node->node_pool()); });
    state.jobs.each([&](std::string_view, const JobPtr& job) {
        if (job->status() != model::kJobStatusDead) names.insert(job->node_pool());
    });
    return names;
}

bool uses_spread_algorithm(const State& state, const model::Job& job) {
    const auto& algorithm = pool_settings(state, job).scheduler_algorithm();
    return (algorithm.empty() ? state.config().scheduler_algorithm() : algorithm) == "spread";
}

bool oversubscribes_memory(const State& state, const model::Job& job) {
    const auto& settings = pool_settings(state, job);
    return settings.has_memory_oversubscription_enabled() ? settings.memory_oversubscription_enabled()
                                                          : state.config().memory_oversubscription_enabled();
}

bool in_pool(const model::Job& job, const model::Node& node) {
    const std::string_view pool =
        job.node_pool().empty() ? model::kNodePoolDefault : std::string_view(job.node_pool());
    const std::string_view of =
        node.node_pool().empty() ? model::kNodePoolDefault : std::string_view(node.node_pool());
    return pool == model::kNodePoolAll || pool == of;
}

}  // namespace drover::server
