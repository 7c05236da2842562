// SPDX-License-Identifier: Apache-2.0
// Node.UpdatePrefetch: receives the results of image pulls that updates wait for.
#include "base/strings.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/prefetch_watcher.h"

namespace drover::server {
namespace {

void update_prefetch(Replica& replica, const cluster::NodeUpdatePrefetchRequest& r,
                     Reply<cluster::NodeUpdateAllocsResponse> done) {
    constexpr size_t kErrorBytesMax = 1024;
    const auto state = replica.store.snapshot();
    if (auto node = authenticate_node(*state, r.node_id(), r.secret_id()); !node)
        return done(std::move(node).error());
    if (!model::Prefetch::Status_IsValid(r.result().status()))
        return done(make_error(Code::InvalidArgument, "unknown prefetch status"));
    const auto request = state->prefetches.get(r.result().alloc_id());
    if (!request || request->replacement().node_id() != r.node_id() ||
        request->replacement().id() != r.result().replacement_id() ||
        request->status() != model::Prefetch::PENDING)
        return done(cluster::NodeUpdateAllocsResponse());
    cmd::Command command;
    auto& update = *command.mutable_prefetch_update();
    *update.mutable_result() = r.result();
    update.mutable_result()->set_error(valid_utf8(r.result().error().substr(0, kErrorBytesMax)));
    if (r.result().status() == model::Prefetch::READY)
        add_prefetch_eval(replica.runtime, *state, *request, update);
    replica.propose(std::move(command), [done = std::move(done)](Result<uint64_t> index) {
        if (!index) return done(std::move(index).error());
        cluster::NodeUpdateAllocsResponse response;
        response.mutable_meta()->set_index(*index);
        done(std::move(response));
    });
}

}  // namespace

void register_prefetch_endpoints(Endpoints& e) {
    e.write<cluster::NodeUpdatePrefetchRequest, cluster::NodeUpdateAllocsResponse>(
        "Node.UpdatePrefetch", bind_handler(update_prefetch, e.replica()));
}

}  // namespace drover::server
