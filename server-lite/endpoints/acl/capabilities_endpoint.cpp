// SPDX-License-Identifier: Apache-2.0
// Access.Capabilities: lists what a token may do, so that API clients need not evaluate ACL policies.
#include <algorithm>

#include "acl/permissions.h"
#include "proto/cluster/access.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

// Capabilities with their names, in the syntax of an RPC's `policy` option.
using CapabilityTable = std::vector<std::pair<std::string, acl::RequiredCapability>>;

CapabilityTable capability_table(std::initializer_list<std::pair<const char*, acl::Scope>> scopes) {
    CapabilityTable table;
    for (const auto& [prefix, scope] : scopes)
        for (const auto& name : acl::capability_names(scope))
            if (const auto parsed = acl::RequiredCapability::parse(prefix + name))
                table.emplace_back(prefix + name, *parsed);
    return table;
}

void list_cluster_capabilities(const acl::Permissions& permissions, cluster::ACLCapabilitiesResponse& out) {
    static const auto kTable = capability_table({{"agent:", acl::Scope::Agent},
                                                 {"node:", acl::Scope::Node},
                                                 {"node_pool:", acl::Scope::NodePool},
                                                 {"operator:", acl::Scope::Operator},
                                                 {"plugin:", acl::Scope::Plugin},
                                                 {"quota:", acl::Scope::Quota},
                                                 {"sentinel:", acl::Scope::Sentinel}});
    if (permissions.management()) out.add_cluster_wide("management");
    for (const auto& [name, required] : kTable)
        if (permissions.may_in_any_namespace(required)) out.add_cluster_wide(name);
}

void list_namespace_capabilities(const acl::Permissions& permissions, const std::string& ns,
                                 const std::string& path, cluster::ACLCapabilitiesResponse& out) {
    static const auto kTable = capability_table({{"", acl::Scope::Namespace}});
    static const auto kVariableTable = capability_table({{"variables:", acl::Scope::Variables}});
    for (const auto& [name, required] : kTable)
        if (permissions.may(required, ns)) (*out.mutable_namespaces())[ns].add_values(name);
    for (const auto& [name, required] : kVariableTable)
        if (path.empty() ? permissions.may_use_any_variable(required.any_of, ns)
                         : permissions.may_use_variable(required.any_of, ns, path))
            (*out.mutable_namespaces())[ns].add_values(name);
}

void list_pool_capabilities(const acl::Permissions& permissions, const std::string& pool,
                            cluster::ACLCapabilitiesResponse& out) {
    static const auto kTable = capability_table({{"node_pool:", acl::Scope::NodePool}});
    for (const auto& [name, required] : kTable)
        if (permissions.may(required, pool)) (*out.mutable_node_pools())[pool].add_values(name);
}

}  // namespace

void register_capabilities_endpoints(Endpoints& e) {
    auto& resolver = e.resolver();
    e.read<cluster::ACLCapabilitiesRequest, cluster::ACLCapabilitiesResponse>(
        "Access.Capabilities",
        [](const auto&) {
            return Endpoints::Keys{watch::table(TableId::AccessTokens), watch::table(TableId::AccessPolicies),
                                   watch::table(TableId::AccessRoles),  watch::table(TableId::Namespaces),
                                   watch::table(TableId::NodePools),    watch::table(TableId::Nodes)};
        },
        [&resolver](const cluster::ACLCapabilitiesRequest& r, const State& s,
                    cluster::ACLCapabilitiesResponse& out) -> Result<uint64_t> {
            DROVER_TRY(const auto caller, resolver.resolve(s, r.query().auth_token()));
            out.set_acl_enabled(resolver.enabled());
            list_cluster_capabilities(caller->rights, out);
            s.namespaces.scan_prefix("", [&](std::string_view, const RowPtr<Namespaces>& ns) {
                list_namespace_capabilities(caller->rights, ns->name(), r.variable_path(), out);
                return true;
            });
            all_node_pools(s).scan_prefix("", [&](std::string_view, const RowPtr<NodePools>& pool) {
                list_pool_capabilities(caller->rights, pool->name(), out);
                return true;
            });
            return std::max({s.table(TableId::AccessTokens), s.table(TableId::AccessPolicies),
                             s.table(TableId::AccessRoles), s.table(TableId::Namespaces),
                             node_pools_index(s)});
        });
}

}  // namespace drover::server
