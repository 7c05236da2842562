// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/csi_attacher.h"

#include "base/backoff.h"
#include "base/clock.h"
#include "base/log.h"
#include "model/csi.h"
#include "model/status.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

constexpr int64_t kAttachRetryNs = 500 * kMillisecond;
constexpr int64_t kAttachRetryMaxNs = 30 * kSecond;

cmd::Command volume_command(const model::CSIVolume& volume) {
    cmd::Command command;
    command.mutable_csi_change()->set_namespace_(volume.namespace_());
    command.mutable_csi_change()->set_id(volume.id());
    return command;
}

// Returns the node's attachment if it is waiting to be attached or detached, otherwise null.
const model::CSIAttachment* pending_attachment(const RowPtr<CsiVolumes>& volume, const std::string& node_id) {
    const auto* found = volume ? model::find_csi_attachment(*volume, node_id) : nullptr;
    return found && found->state() != model::CSIAttachment::ATTACHED ? found : nullptr;
}

}  // namespace

void CsiAttacher::begin(const State& state) {
    if (state.csi_volumes.size() > 0) term_.post([this] { reconcile_all(); });
}

void CsiAttacher::changed(const Effects& effects) {
    if (effects.state->csi_volumes.size() == 0) return;
    if (std::ranges::any_of(effects.nodes,
                            [&](const std::string& id) { return is_gone(*effects.state, id); }))
        term_.post([this] { reconcile_all(); });
    for (const auto& key : effects.csi_volumes) term_.post([this, key] { reconcile(key); });
}

void CsiAttacher::reconcile_all() {
    replica_.store.snapshot()->csi_volumes.each(
        [this](std::string_view key, const RowPtr<CsiVolumes>& volume) {
            if (!volume->attachments().empty()) reconcile(std::string(key));
        });
}

void CsiAttacher::reconcile(const std::string& key) {
    const auto state = replica_.store.snapshot();
    const auto volume = state->csi_volumes.get(key);
    if (!volume) return;
    auto command = volume_command(*volume);
    for (const auto& claim : volume->claims())
        if (const auto record = state->alloc(claim.alloc_id());
            is_gone(*state, claim.node_id()) && (!record || model::client_terminal(*record->alloc)))
            command.mutable_csi_change()->mutable_release()->add_alloc_ids(claim.alloc_id());
    if (command.csi_change().has_release())
        term_.propose_with_retry(std::move(command), "release the volume claims of a lost node",
                                 [this, key] { reconcile(key); });
    for (const auto& one : volume->attachments()) {
        if (one.state() == model::CSIAttachment::ATTACHED) continue;
        std::unique_lock lock(mutex_);
        if (!in_flight_.emplace(key, one.node_id()).second) continue;
        lock.unlock();
        attempt(key, one.node_id(), 0);
    }
}

void CsiAttacher::attempt(const std::string& key, const std::string& node_id, int64_t retries) {
    // Take the lock before the state snapshot. reconcile() skips attachments that are in flight, so the
    // snapshot must include any change that it skipped.
    std::unique_lock lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto volume = state->csi_volumes.get(key);
    const auto* wanted = pending_attachment(volume, node_id);
    if (!wanted) {
        in_flight_.erase({key, node_id});
        return;
    }
    lock.unlock();
    auto attachment = *wanted;
    const auto controller = csi_controller(*state, volume->plugin_id());
    if (!controller) return record_attempt(key, std::move(attachment), controller.error(), retries);
    if (!controller->supports_attach_detach()) {
        attachment.set_by_controller(false);
        return record_attempt(key, std::move(attachment), {}, retries);
    }
    if (attachment.state() == model::CSIAttachment::DETACHING) {
        csi::ControllerUnpublishVolumeRequest request;
        request.set_volume_id(volume->external_id());
        request.set_node_id(attachment.external_node_id());
        *request.mutable_secrets() = volume->secrets();
        return csi_calls_.call<csi::Nothing>(
            volume->plugin_id(), "Controller/ControllerUnpublishVolume", request,
            [this, key, attachment, retries](const Result<csi::Nothing>& response) {
                const bool detached = response || response.error().code() == Code::NotFound;
                record_attempt(key, attachment, detached ? Status() : Status(response.error()), retries);
            });
    }
    const auto& claim = *std::ranges::find(volume->claims(), node_id, &model::CSIClaim::node_id);
    csi::ControllerPublishVolumeRequest request;
    request.set_volume_id(volume->external_id());
    request.set_node_id(attachment.external_node_id());
    *request.mutable_volume_capability() =
        model::csi_capability(*volume, claim.mode(), claim.mount_options());
    request.set_readonly(controller->supports_read_only_attach() &&
                         model::is_reader_only_mode(claim.mode().access_mode()));
    *request.mutable_secrets() = volume->secrets();
    *request.mutable_volume_context() = volume->context();
    csi_calls_.call<csi::ControllerPublishVolumeResponse>(
        volume->plugin_id(), "Controller/ControllerPublishVolume", request,
        [this, key, attachment,
         retries](const Result<csi::ControllerPublishVolumeResponse>& response) mutable {
            if (response) *attachment.mutable_publish_context() = response->publish_context();
            record_attempt(key, attachment, response ? Status() : Status(response.error()), retries);
        });
}

void CsiAttacher::record_attempt(const std::string& key, model::CSIAttachment attachment,
                                 const Status& status, int64_t retries) {
    if (!status && status.error().code() == Code::Cancelled) return;
    const auto again = [this, key, node_id = attachment.node_id(), retries](bool failed) {
        if (!failed) return term_.post([=, this] { attempt(key, node_id, 0); });
        term_.after(backoff_delay(kAttachRetryNs, kAttachRetryMaxNs, retries),
                    [=, this] { attempt(key, node_id, retries + 1); });
    };
    const auto volume = replica_.store.snapshot()->csi_volumes.get(key);
    const std::string error = status ? "" : status.error().message();
    if (!volume || (!status && error == attachment.error())) return again(!status);
    if (!status)
        log::warn("server.csi", "a volume is not attached or detached yet, trying again",
                  {{"volume_id", volume->id()}, {"node_id", attachment.node_id()}, {"error", error}});
    attachment.set_error(error);
    auto command = volume_command(*volume);
    *command.mutable_csi_change()->mutable_tried() = std::move(attachment);
    term_.propose(std::move(command),
                  [again, failed = !status](const Result<uint64_t>& index) { again(failed || !index); });
}

}  // namespace drover::server
