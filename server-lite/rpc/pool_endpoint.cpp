// SPDX-License-Identifier: Apache-2.0
// The NodePools service.
#include "proto/cluster/access.pb.h"
#include "proto/cluster/node_pools.pb.h"
#include "server-lite/rpc/endpoints.h"

namespace drover::server {
namespace {

std::map<std::string, model::NodePool> pools_of(const State& state) {
    std::map<std::string, model::NodePool> pools;
    const auto add = [&](const std::string& name, uint64_t index) {
        auto [found, fresh] = pools.try_emplace(name);
        if (!fresh && found->second.create_index() <= index) return;
        found->second.set_name(name);
        found->second.set_create_index(index);
        found->second.set_modify_index(index);
    };
    add("all", 1);
    add("default", 1);
    pools["all"].set_description("Node pool with all nodes in the cluster.");
    pools["default"].set_description("Default node pool.");
    state.nodes.each(
        [&](std::string_view, const NodePtr& node) { add(node->node_pool(), node->create_index()); });
    return pools;
}

bool sees_pool(const Caller& caller, const std::string& name) {
    static const auto kRead = acl::Need::parse("node_pool:read").value();
    return caller.node || caller.rights.may(kRead, name);
}

}  // namespace

void register_pool_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& core = e.core();
    const auto nodes = [](const auto&) { return Endpoints::Keys{watch::table(TableId::Nodes)}; };
    e.read<ListRequest, NodePoolListResponse>(
        "NodePools.List", nodes,
        [&core](const ListRequest& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto caller, core.callers.of(s, r.query().auth_token()));
            for (auto& [name, pool] : pools_of(s))
                if (name.starts_with(r.query().prefix()) && sees_pool(*caller, name))
                    *out.add_pools() = std::move(pool);
            return s.table(TableId::Nodes);
        });
    e.read<NameRequest, NodePoolListResponse>(
        "NodePools.Get", nodes, [&core](const NameRequest& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto caller, core.callers.of(s, r.query().auth_token()));
            if (!sees_pool(*caller, r.name())) return permission_denied();
            auto pools = pools_of(s);
            if (const auto found = pools.find(r.name()); found != pools.end())
                *out.add_pools() = found->second;
            return s.table(TableId::Nodes);
        });
}

}  // namespace drover::server
