// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/node/node_admission.h"

#include "base/log.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/auth/node_tokens.h"
#include "server-lite/state/enrollment.h"

namespace drover::server {
namespace {

constexpr size_t kPoolNameBytesMax = 128;

// Removes reported CSI plugins that no allocation on the node runs. Otherwise a node could obtain volume
// secrets just by claiming to run their plugin.
void drop_unplaced_plugins(const State& state, const std::string& node_id, std::string_view type,
                           google::protobuf::Map<std::string, model::CSIInfo>& plugins) {
    const auto placed = [&](const std::string& id, const model::CSIInfo& info) {
        const auto record = state.alloc(info.alloc_id());
        if (!record || !record->job || record->brief.node_id != node_id) return false;
        const auto* group = model::find_group(*record->job, record->alloc->task_group());
        return group && std::ranges::any_of(group->tasks(), [&](const model::Task& task) {
                   const auto& plugin = task.csi_plugin_config();
                   return plugin.id() == id && (plugin.type() == type || plugin.type() == "monolith");
               });
    };
    for (auto it = plugins.begin(); it != plugins.end();)
        it = placed(it->first, it->second) ? std::next(it) : plugins.erase(it);
}

Status check_enrolled_node(const cluster::Machine& machine, const model::Node& node) {
    if (!has_secret(machine, node.secret_id()))
        return make_error(Code::PermissionDenied, "node {} joined the cluster with another secret",
                          node.id());
    if (machine.node_pool() == node.node_pool()) return {};
    return make_error(Code::PermissionDenied,
                      "node {:?} may not join node pool {:?}: its join token was for {:?}. Correct "
                      "client.node_pool, or join again with a token for that pool",
                      node.name(), node.node_pool(), machine.node_pool());
}

}  // namespace

void sanitize_registration(const State& state, model::Node& node) {
    node.clear_drain();
    node.clear_drain_strategy();
    node.clear_last_drain();
    node.clear_events();
    node.clear_last_alloc_update_index();
    node.clear_last_missed_heartbeat_index();
    drop_unplaced_plugins(state, node.id(), "controller", *node.mutable_csi_controller_plugins());
    drop_unplaced_plugins(state, node.id(), "node", *node.mutable_csi_node_plugins());
}

Status check_introduction(const Replica& replica, TokenResolver& resolver, const State& state,
                          const model::Node& node, const cluster::NodeRegisterRequest& request) {
    if (const auto machine = state.machines.get(node.id())) return check_enrolled_node(*machine, node);
    // With a cluster CA, enforcement is strict and identities admit nobody. Otherwise a machine could leave
    // its pool under a new node ID, or return after its removal.
    const bool has_ca = !state.cluster_ca.empty();
    if (!has_ca && replica.config.client_introduction().enforcement() == "none") return {};
    // An identity token is accepted only from a node that is no longer registered. Otherwise a registered
    // node could use an old token to return to a pool that it was moved out of.
    const auto known = state.node(node.id());
    if (known && known->node_pool() == node.node_pool()) return {};
    if (!known && !has_ca && !request.identity().empty() &&
        verify_node_identity(replica, state, request.identity(), node))
        return {};

    const Status introduced = request.intro_token().empty()
                                  ? Status(Error(Code::Unauthenticated, "it has no introduction token"))
                                  : verify_introduction(replica, state, request.intro_token(), node);
    if (introduced) return {};
    const auto& reason = introduced.error();
    const bool refused = has_ca || requires_introduction(replica) || reason.code() == Code::PermissionDenied;
    // Without ACLs anybody can create an introduction token, so admitting a node without one is logged only
    // at info level.
    log::write(refused || resolver.enabled() ? log::Level::Warn : log::Level::Info, "server.introduction",
               refused ? "refused a node without a valid introduction"
                       : "admitted a node without a valid introduction",
               {{"node_id", node.id()},
                {"node_name", node.name()},
                {"node_pool", node.node_pool()},
                {"reason", reason.message()}});
    if (!refused) return {};
    if (has_ca && request.intro_token().empty())
        return make_error(Code::PermissionDenied,
                          "node {:?} was removed or never joined: run `drover cluster join` with a new token",
                          node.name());
    return make_error(Code::PermissionDenied,
                      "node {:?} may not join node pool {:?}: {}. Give the client a token from `drover node "
                      "intro create -node-pool {}`",
                      node.name(), node.node_pool(), reason.message(), node.node_pool());
}

Status check_node_pool_name(const std::string& name) {
    const auto valid = [](unsigned char c) { return std::isalnum(c) || c == '-' || c == '_'; };
    if (name.empty() || name.size() > kPoolNameBytesMax || !std::ranges::all_of(name, valid))
        return make_error(Code::InvalidArgument,
                          "invalid node pool {:?}: expected 1 to {} letters, digits, '-' or '_'",
                          name.substr(0, kPoolNameBytesMax), kPoolNameBytesMax);
    if (name == model::kNodePoolAll)
        return make_error(Code::InvalidArgument, "nodes cannot join node pool \"all\": name another pool");
    return {};
}

}  // namespace drover::server
