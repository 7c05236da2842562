// SPDX-License-Identifier: Apache-2.0
// Applies changes to CSI volumes. A node's first claim requests an attachment, and releasing its last claim
// requests a detachment. leader/csi_attacher.h carries out both.
#include "base/uuid.h"
#include "model/csi.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"

namespace drover::server {
namespace {

using model::CSIAttachment;
using model::CSIVolume;

constexpr size_t kCsiVolumesMax = 100'000;

template <class List, class Which>
void erase_where(List& list, Which which) {
    list.erase(std::remove_if(list.begin(), list.end(), which), list.end());
}

Status check_csi_unused(const CSIVolume& volume) {
    if (!volume.claims().empty())
        return make_error(Code::FailedPrecondition, "volume {:?} is in use by {} allocation{} {} of job {:?}",
                          volume.id(), volume.claims_size(), volume.claims_size() == 1 ? ":" : "s, including",
                          short_id(volume.claims(0).alloc_id()), volume.claims(0).job_id());
    if (!volume.attachments().empty())
        return make_error(Code::FailedPrecondition, "volume {:?} is still being detached from node {}",
                          volume.id(), short_id(volume.attachments(0).node_id()));
    return {};
}

Status merge_csi_volume(const State& state, const CSIVolume* before, CSIVolume& volume) {
    if (!before && state.csi_volumes.size() >= kCsiVolumesMax)
        return make_error(Code::FailedPrecondition, "the limit of {} CSI volumes is reached", kCsiVolumesMax);
    if (!before) return {};
    if (before->plugin_id() != volume.plugin_id() || before->external_id() != volume.external_id())
        return make_error(Code::InvalidArgument,
                          "volume {:?} is already registered with external ID {:?} and plugin {:?}: "
                          "deregister it before reusing its ID",
                          volume.id(), before->external_id(), before->plugin_id());
    for (const auto& claim : before->claims())
        if (!model::csi_allows(volume, claim.mode()))
            return make_error(Code::FailedPrecondition,
                              "allocation {} uses volume {:?} as {}: that capability cannot be removed",
                              short_id(claim.alloc_id()), volume.id(), claim.mode().access_mode());
    volume.set_create_time(before->create_time());
    volume.set_node_expansion(volume.node_expansion() || before->node_expansion());
    *volume.mutable_claims() = before->claims();
    *volume.mutable_attachments() = before->attachments();
    return {};
}

Status grant_csi_claim(const State& state, const cmd::CSIChange::Claim& request, CSIVolume& volume) {
    const auto& claim = request.claim();
    if (const auto record = state.alloc(claim.alloc_id()); !record || model::client_terminal(*record->alloc))
        return make_error(Code::FailedPrecondition, "allocation {} has ended", short_id(claim.alloc_id()));
    if (auto why = model::csi_claim_blocked_reason(volume, claim); !why.empty())
        return Error(Code::FailedPrecondition, std::move(why));
    if (!model::find_csi_claim(volume, claim.alloc_id())) *volume.add_claims() = claim;
    if (!model::find_csi_attachment(volume, claim.node_id()))
        *volume.add_attachments() = request.attachment();
    return {};
}

void end_csi_claims(const cmd::CSIChange::Release& release, CSIVolume& volume) {
    erase_where(*volume.mutable_claims(), [&](const auto& claim) {
        return std::ranges::count(release.alloc_ids(), claim.alloc_id()) > 0;
    });
    for (auto& one : *volume.mutable_attachments())
        if (one.state() != CSIAttachment::DETACHING &&
            std::ranges::count(volume.claims(), one.node_id(), &model::CSIClaim::node_id) == 0) {
            one.set_state(CSIAttachment::DETACHING);
            one.clear_error();
        }
    erase_where(*volume.mutable_attachments(), [](const auto& one) {
        return one.state() == CSIAttachment::DETACHING && !one.by_controller();
    });
}

// Records the result of an attach or detach call, unless the attachment's state has changed since.
void record_attachment_result(const CSIAttachment& tried, CSIVolume& volume) {
    auto& all = *volume.mutable_attachments();
    const auto found = std::ranges::find(all, tried.node_id(), &CSIAttachment::node_id);
    if (found == all.end() || found->state() != tried.state()) return;
    *found = tried;
    if (!tried.error().empty()) return;
    if (tried.state() == CSIAttachment::DETACHING)
        all.erase(found);
    else
        found->set_state(CSIAttachment::ATTACHED);
}

Status remove_csi_volume(StateWriter& w, const CSIVolume& volume, bool force) {
    if (!force) DROVER_CHECK(check_csi_unused(volume));
    for (const auto& claim : volume.claims())
        if (const auto record = w.state().alloc(claim.alloc_id());
            record && !model::client_terminal(*record->alloc))
            return make_error(Code::FailedPrecondition,
                              "volume {:?} is in use by allocation {}, which has not ended", volume.id(),
                              short_id(claim.alloc_id()));
    w.remove<CsiVolumes>(CsiVolumes::key(volume));
    return {};
}

}  // namespace

Status csi_change(StateWriter& w, const cmd::CSIChange& change) {
    using cmd::CSIChange;
    const auto before = w.state().csi_volumes.get(pair_key(change.namespace_(), change.id()));
    if (!before && !change.has_put()) return make_error(Code::NotFound, "volume not found: {}", change.id());
    CSIVolume volume = change.has_put() ? change.put() : *before;
    switch (change.kind_case()) {
        case CSIChange::kPut:
            DROVER_CHECK(merge_csi_volume(w.state(), before.get(), volume));
            break;
        case CSIChange::kDeleting:
            if (change.deleting()) DROVER_CHECK(check_csi_unused(volume));
            volume.set_deleting(change.deleting());
            break;
        case CSIChange::kRemove:
            return remove_csi_volume(w, volume, change.remove());
        case CSIChange::kClaim:
            DROVER_CHECK(grant_csi_claim(w.state(), change.claim(), volume));
            break;
        case CSIChange::kRelease:
            end_csi_claims(change.release(), volume);
            break;
        case CSIChange::kTried:
            record_attachment_result(change.tried(), volume);
            break;
        case CSIChange::KIND_NOT_SET:
            return make_error(Code::Unimplemented, "unknown CSI volume operation: use a newer drover");
    }
    if (volume.create_time() == 0) volume.set_create_time(w.time());
    volume.set_modify_time(w.time());
    put_row<CsiVolumes>(w, std::move(volume));
    return {};
}

}  // namespace drover::server
