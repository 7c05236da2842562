// SPDX-License-Identifier: Apache-2.0
// The Migration service: the status of a move from Nomad, its release, and the return of a node.
#include "model/node_instance.h"
#include "model/status.h"
#include "proto/cluster/migration.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/heartbeats.h"

namespace drover::server {
namespace {

using MigrationReply = Reply<cluster::MigrationWriteResponse>;
constexpr std::string_view kNodeUnreachable = "unreachable";

std::string_view migration_status_of(const model::Node& node, const Heartbeats& heartbeats) {
    if (node.status() == model::kNodeStatusDown) return "down";
    if (!node.attributes().contains(model::kNodeInstanceAttribute)) return "waiting";
    const auto contact = heartbeats.contact(node.id());
    return contact.age_ns && !contact.overdue ? "moved" : kNodeUnreachable;
}

void migration_status(const Replica& replica, const DutyRef<Heartbeats>& current_heartbeats,
                      const cluster::ListRequest& /*request*/,
                      const Reply<cluster::MigrationStatusResponse>& done) {
    const auto heartbeats = current_heartbeats();
    if (!heartbeats) return done(no_leader_error());
    const auto state = replica.store.snapshot();
    cluster::MigrationStatusResponse response;
    auto& status = *response.mutable_status();
    status.set_cluster_id(state->cluster_id);
    if (!state->on_hold()) return done(std::move(response));
    status.set_on_hold(true);
    status.set_since(state->on_hold_since);
    state->nodes.each([&](std::string_view, const NodePtr& node) {
        auto& row = *status.add_nodes();
        row.set_id(node->id());
        row.set_name(node->name());
        row.set_status(std::string(migration_status_of(*node, *heartbeats)));
        row.set_allocations(std::ranges::count_if(state->node_allocs(node->id()), [](const AllocPtr& record) {
            return !record->brief.client_terminal;
        }));
    });
    std::stable_sort(status.mutable_nodes()->begin(), status.mutable_nodes()->end(),
                     [](const auto& a, const auto& b) { return a.name() < b.name(); });
    done(std::move(response));
}

cluster::MigrationWriteResponse migration_written(const State& /*state*/, uint64_t index) {
    cluster::MigrationWriteResponse response;
    response.mutable_meta()->set_index(index);
    return response;
}

void migration_release(Replica& replica, const DutyRef<Heartbeats>& current_heartbeats,
                       const cluster::MigrationReleaseRequest& request, MigrationReply done) {
    const auto heartbeats = current_heartbeats();
    if (!heartbeats) return done(no_leader_error());
    const auto state = replica.store.snapshot();
    if (!state->on_hold()) return done(migration_written(*state, state->index));
    auto command = command_for(request.write());
    auto& release = *command.mutable_hold_release();
    release.set_force(request.force());
    // Only the leader knows the heartbeats. The FSM adds the nodes that have not moved.
    state->nodes.each([&](std::string_view, const NodePtr& node) {
        if (migration_status_of(*node, *heartbeats) == kNodeUnreachable) release.add_absent_nodes(node->id());
    });
    propose_and_reply(replica, std::move(command), std::move(done), migration_written);
}

void migration_return(Replica& replica, TokenResolver& resolver,
                      const cluster::MigrationReturnRequest& request, MigrationReply done) {
    static const auto kNodeWrite = acl::RequiredCapability::parse("node:write").value();
    const auto resolved = resolver.resolve(*replica.store.snapshot(), request.write().auth_token());
    if (!resolved) return done(resolved.error());
    const Caller& caller = **resolved;
    const bool is_own = caller.node && caller.node->id() == request.node_id();
    if (!is_own && !caller.rights.may(kNodeWrite)) return done(permission_denied());
    auto command = command_for(request.write());
    command.set_node_return(request.node_id());
    propose_and_reply(replica, std::move(command), std::move(done), migration_written);
}

}  // namespace

void register_migration_endpoints(Endpoints& e, const DutyRef<Heartbeats>& current_heartbeats) {
    e.handle<cluster::ListRequest, cluster::MigrationStatusResponse>(
        {"Migration.Status", RunOn::ReadPool},
        bind_handler(migration_status, e.replica(), current_heartbeats));
    e.write<cluster::MigrationReleaseRequest, cluster::MigrationWriteResponse>(
        "Migration.Release", bind_handler(migration_release, e.replica(), current_heartbeats));
    e.write<cluster::MigrationReturnRequest, cluster::MigrationWriteResponse>(
        "Migration.ReturnNode", bind_handler(migration_return, e.replica(), e.resolver()));
}

}  // namespace drover::server
