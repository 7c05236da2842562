// SPDX-License-Identifier: Apache-2.0
// The CSI service's client methods: volume claims, and polling for plugin calls.
#include "base/uuid.h"
#include "model/csi.h"
#include "model/status.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/csi_calls.h"

namespace drover::server {
namespace {

using cluster::CSIClaimRequest;
using cluster::CSIClaimResponse;

// Builds the claim from the allocation's volume blocks. If several use the volume, a writable one takes
// precedence.
Result<model::CSIClaim> claim_of_alloc(const State& state, const CSIClaimRequest& r) {
    const auto record = state.alloc(r.alloc_id());
    if (!record || record->alloc->node_id() != r.node_id() || record->alloc->namespace_() != r.namespace_() ||
        model::client_terminal(*record->alloc))
        return make_error(Code::FailedPrecondition, "allocation {} is not running on this node",
                          short_id(r.alloc_id()));
    const auto* group = model::find_group(*record->job, record->alloc->task_group());
    const model::VolumeRequest* requested = nullptr;
    for (const auto& [block, given] : record->alloc->volumes())
        if (group && !given.csi_plugin().empty() && given.id() == r.volume_id() &&
            group->volumes().contains(block) && (!requested || requested->read_only()))
            requested = &group->volumes().at(block);
    if (!requested)
        return make_error(Code::FailedPrecondition, "allocation {} was not placed with volume {:?}",
                          short_id(r.alloc_id()), r.volume_id());
    auto claim = model::csi_claim_of(*requested);
    claim.set_alloc_id(r.alloc_id());
    claim.set_job_id(record->alloc->job_id());
    claim.set_node_id(r.node_id());
    return claim;
}

CSIClaimResponse waiting_response(std::string why) {
    CSIClaimResponse response;
    response.set_waits(std::move(why));
    return response;
}

// Returns the response for a granted claim. It contains the volume if that is attached to the node, and
// otherwise tells the client to wait.
CSIClaimResponse granted_response(const model::CSIVolume& volume, const model::CSIClaim& claim) {
    const auto& attachment = *model::find_csi_attachment(volume, claim.node_id());
    if (attachment.state() != model::CSIAttachment::ATTACHED)
        return waiting_response("it is being attached" +
                                (attachment.error().empty() ? "" : ": " + attachment.error()));
    CSIClaimResponse response;
    auto& granted = *response.mutable_volume() = volume;
    granted.clear_claims();
    granted.clear_attachments();
    *granted.add_claims() = claim;
    *granted.add_attachments() = attachment;
    return response;
}

void claim_csi_volume(Replica& replica, const std::shared_ptr<const CSIClaimRequest>& r,
                      const Reply<CSIClaimResponse>& done) {
    const auto state = replica.store.snapshot();
    const auto node = authenticate_node(*state, r->node_id(), r->secret_id());
    if (!node) return done(node.error());
    auto claim = claim_of_alloc(*state, *r);
    if (!claim) return done(std::move(claim).error());
    const auto key = pair_key(r->namespace_(), r->volume_id());
    const auto volume = state->csi_volumes.get(key);
    if (!volume) return done(make_error(Code::FailedPrecondition, "it was deregistered"));
    if (const auto* granted = model::find_csi_claim(*volume, r->alloc_id()))
        return done(granted_response(*volume, *granted));
    if (auto why = model::csi_claim_blocked_reason(*volume, *claim); !why.empty())
        return done(waiting_response(std::move(why)));
    const auto plugin = (*node)->csi_node_plugins().find(volume->plugin_id());
    if (plugin == (*node)->csi_node_plugins().end() || plugin->second.node_info().id().empty())
        return done(waiting_response(
            fmt::format("plugin {:?} is not registered on this node yet", volume->plugin_id())));

    cmd::Command command;
    auto& change = *command.mutable_csi_change();
    change.set_namespace_(volume->namespace_());
    change.set_id(volume->id());
    *change.mutable_claim()->mutable_claim() = std::move(*claim);
    auto& attachment = *change.mutable_claim()->mutable_attachment();
    attachment.set_node_id(r->node_id());
    attachment.set_external_node_id(plugin->second.node_info().id());
    attachment.set_by_controller(plugin->second.requires_controller_plugin());
    if (!attachment.by_controller()) attachment.set_state(model::CSIAttachment::ATTACHED);
    replica.propose(std::move(command), [&replica, r, key, done](const Result<uint64_t>& index) {
        if (!index && index.error().code() != Code::FailedPrecondition) return done(index.error());
        const auto now = replica.store.snapshot()->csi_volumes.get(key);
        const auto* granted = now ? model::find_csi_claim(*now, r->alloc_id()) : nullptr;
        done(granted ? granted_response(*now, *granted)
                     : waiting_response("another allocation claimed it first"));
    });
}

// Releases an allocation's volume claim. The release is proposed even if the state has no such claim, because
// the claim may be about to be committed.
void release_csi_volume(Replica& replica, const CSIClaimRequest& r, const Reply<cluster::WriteMeta>& done) {
    const auto state = replica.store.snapshot();
    if (const auto node = authenticate_node(*state, r.node_id(), r.secret_id()); !node)
        return done(node.error());
    const auto volume = state->csi_volumes.get(pair_key(r.namespace_(), r.volume_id()));
    if (!volume) return done(cluster::WriteMeta());
    const auto* claim = model::find_csi_claim(*volume, r.alloc_id());
    const auto record = state->alloc(r.alloc_id());
    if ((claim ? claim->node_id() : record ? record->alloc->node_id() : "") != r.node_id())
        return done(cluster::WriteMeta());
    cmd::Command command;
    command.mutable_csi_change()->set_namespace_(volume->namespace_());
    command.mutable_csi_change()->set_id(volume->id());
    command.mutable_csi_change()->mutable_release()->add_alloc_ids(r.alloc_id());
    replica.propose(std::move(command), reply_with_index(done));
}

template <class Request>
Result<std::shared_ptr<CsiCalls>> csi_calls_for_node(const Replica& replica,
                                                     const DutyRef<CsiCalls>& current_csi_calls,
                                                     const Request& r) {
    DROVER_CHECK(authenticate_node(*replica.store.snapshot(), r.node_id(), r.secret_id()));
    auto calls = current_csi_calls();
    if (!calls) return no_leader_error();
    return calls;
}

}  // namespace

void register_csi_node_endpoints(Endpoints& e, const DutyRef<CsiCalls>& current_csi_calls) {
    using namespace cluster;
    auto& replica = e.replica();
    e.handle<CSIClaimRequest, CSIClaimResponse>(
        "CSI.Claim", [&replica](auto r, auto done) { claim_csi_volume(replica, r, done); });
    e.write<CSIClaimRequest, WriteMeta>("CSI.Release", bind_handler(release_csi_volume, replica));
    e.handle<CSICallsRequest, CSICallsResponse>(
        "CSI.Calls", [&replica, current_csi_calls](auto r, auto done) {
            const auto calls = csi_calls_for_node(replica, current_csi_calls, *r);
            calls ? (*calls)->poll(*r, std::move(done)) : done(calls.error());
        });
    e.handle<CSIAnswerRequest, Empty>("CSI.Answer", [&replica, current_csi_calls](auto r, auto done) {
        const auto calls = csi_calls_for_node(replica, current_csi_calls, *r);
        if (!calls) return done(calls.error());
        (*calls)->complete(*r);
        done(Empty());
    });
}

}  // namespace drover::server
