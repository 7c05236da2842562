// SPDX-License-Identifier: Apache-2.0
// The methods of the Restores service that follow a restore. The preview is in snapshot_endpoint.cpp.
#include "base/uuid.h"
#include "proto/cluster/restore.pb.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/operator/inventory_versions.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr size_t kInventoryBytesMax = 32u << 20;
constexpr size_t kInventoryNameBytesMax = 4096;

void restore_status(const Replica& replica, const cluster::ListRequest& /*request*/,
                    const Reply<cluster::RestoreStatus>& done) {
    const auto state = replica.store.snapshot();
    cluster::RestoreStatus status;
    if (state->last_restore) status.set_time(state->last_restore->time());
    for (const auto& node : missing_nodes(*state)) {
        auto& row = *status.add_missing_nodes();
        row.set_id(node->id());
        row.set_name(node->name());
        row.set_address(node->http_addr());
    }
    for (const auto& node : state->nodes.in(Nodes::ByKeepsAllocs, Nodes::kYes))
        for (const auto& kept : node->restore().kept()) {
            auto& row = *status.add_kept_disks();
            row.set_alloc_id(kept.id());
            row.set_alloc_name(kept.name());
            row.set_namespace_(kept.namespace_());
            row.set_node_name(node->name());
            row.set_offered(kept.sticky_data());
        }
    done(std::move(status));
}

void finish_restore_wait(Replica& replica, const cluster::RestoreFinishRequest& request,
                         Reply<cluster::WriteMeta> done) {
    const auto state = replica.store.snapshot();
    if (!waits_for_nodes(*state)) return done(written_meta(state->index));
    auto command = command_for(request.write());
    command.set_restore_finish(state->restored);
    replica.propose(std::move(command), reply_with_index(std::move(done)));
}

void report_inventory(Replica& replica, const PlacementProofs& proofs,
                      const cluster::InventoryRequest& request, Reply<cluster::WriteMeta> done) {
    const auto& inventory = request.inventory();
    const auto state = replica.store.snapshot();
    auto node = authenticate_node(*state, inventory.node_id(), request.secret_id());
    if (!node) return done(std::move(node).error());
    if (inventory.ByteSizeLong() > kInventoryBytesMax)
        return done(
            make_error(Code::InvalidArgument,
                       "the inventory has {} bytes, and the limit is {}: lower the client's gc_max_allocs",
                       inventory.ByteSizeLong(), kInventoryBytesMax));
    cmd::Command command;
    *command.mutable_node_inventory() = resolve_job_versions(*state, **node, proofs, request);
    auto& allocs = *command.mutable_node_inventory()->mutable_allocs();
    const auto malformed = [](const model::HeldAllocation& held) {
        const auto& alloc = held.alloc();
        return !is_uuid(alloc.id()) ||
               alloc.namespace_().size() + alloc.job_id().size() + alloc.name().size() >
                   kInventoryNameBytesMax;
    };
    allocs.erase(std::remove_if(allocs.begin(), allocs.end(), malformed), allocs.end());
    replica.propose(std::move(command), reply_with_index(std::move(done)));
}

}  // namespace

void register_restore_endpoints(Endpoints& e, const PlacementProofs& proofs) {
    e.handle<cluster::ListRequest, cluster::RestoreStatus>({"Restores.Status", RunOn::ReadPool},
                                                           bind_handler(restore_status, e.replica()));
    e.write<cluster::RestoreFinishRequest, cluster::WriteMeta>(
        "Restores.Finish", bind_handler(finish_restore_wait, e.replica()));
    e.write<cluster::InventoryRequest, cluster::WriteMeta>(
        "Restores.Report", bind_handler(report_inventory, e.replica(), proofs));
}

}  // namespace drover::server
