// SPDX-License-Identifier: Apache-2.0
#include "server-lite/unused_cluster.h"

#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/replica/replica.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

// Returns true if the state holds anything beyond the rows that agents write automatically. The function
// lists the tables to ignore, so a table that is added later counts as user data by default.
bool has_user_data(State state) {
    const auto edited = [](const auto& row) { return row.modify_index() != row.create_index(); };
    if (edited(state.config()) || edited(state.autopilot()) ||
        edited(*state.namespaces.get(model::kNamespaceDefault)))
        return true;
    bool ineligible = false;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        ineligible = ineligible || node->scheduling_eligibility() == model::kNodeIneligible;
    });
    for (const auto& name : node_pools_in_use(state))
        if (const auto pool = state.node_pools.get(name);
            pool &&
            pool->SerializeAsString() == new_node_pool(name, pool->create_index()).SerializeAsString())
            state.node_pools.remove(name);  // a node's registration created it
    const size_t automatic = 1 /* the default namespace */ + state.config_rows.size() +
                             state.autopilot_rows.size() + state.nodes.size() + state.evals.size() +
                             state.requests.size() + state.root_keys.size() + state.signing_keys.size();
    return ineligible || state.on_hold() ||
           std::apply([](const auto&... table) { return (table.size() + ...); }, state.all()) > automatic;
}

}  // namespace

Status check_unused_cluster(const Replica& replica) {
    if (replica.config.log().engine() == "etcd")
        return Error(Code::FailedPrecondition, "its etcd endpoints and prefix determine its cluster");
    const auto standing = replica.log().standing();
    const auto peers = replica.log().peers();
    if (peers.size() != 1 || peers[0].id != standing.id)
        return Error(Code::FailedPrecondition, "its cluster has other servers");
    if (has_user_data(*replica.store.snapshot()))
        return Error(Code::FailedPrecondition, "it holds jobs, variables, ACLs or settings that users wrote");
    return {};
}

}  // namespace drover::server
