// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/csi/relay.h"

#include "base/log.h"

namespace drover::agent {

void CsiRelay::look() {
    const std::lock_guard lock(mutex_);
    if (plugins_.takes_calls() && !std::exchange(polling_, true)) poller_.run([this] { poll(); });
}

void CsiRelay::poll() {
    const GivenUp ending = [this] { return poller_.ending(); };
    while (!ending()) {
        cluster::CSICallsRequest request;
        {
            const std::lock_guard lock(mutex_);
            if (!(polling_ = plugins_.takes_calls())) return;
            request.mutable_taken()->Assign(taken_.begin(), taken_.end());
        }
        const auto got = servers_.ask<cluster::CSICallsResponse>("CSI.Calls", std::move(request), ending);
        if (!got) {
            log::debug("client.csi", "cannot ask for calls", {{"error", got.error().message()}});
            poller_.pause(std::chrono::seconds(1));
            continue;
        }
        const std::lock_guard lock(mutex_);
        for (const auto& call : got->calls())
            if (taken_.insert(call.id()).second) calls_.run([this, call] { answer(call); });
    }
}

Result<std::string> CsiRelay::make(const cluster::CSICall& call) {
    const GivenUp ending = [this] { return calls_.ending(); };
    if (call.method().starts_with("Controller/")) {
        DROVER_TRY(const auto plugin, plugins_.find(call.plugin_id(), CsiRole::Controller));
        return plugin.endpoint.call_bytes(call.method(), call.request(), ending);
    }
    csi::NodeExpandVolumeRequest request;
    if (call.method() != "Node/NodeExpandVolume" || !request.ParseFromString(call.request()))
        return make_error(Code::Unimplemented, "this agent does not pass on {}", call.method());
    DROVER_CHECK(mounts_.expand(call.plugin_id(), std::move(request), ending));
    return "";
}

void CsiRelay::answer(const cluster::CSICall& call) {
    auto made = make(call);
    if (calls_.ending()) return;  // the servers resend the call after the agent restarts
    cluster::CSIAnswerRequest request;
    request.set_call_id(call.id());
    if (made) {
        request.set_response(std::move(*made));
    } else {
        request.set_code(static_cast<int32_t>(made.error().code()));
        request.set_error(made.error().message());
    }
    if (const auto told = servers_.ask<cluster::Empty>("CSI.Answer", std::move(request),
                                                       [this] { return calls_.ending(); });
        !told)
        log::debug("client.csi", "cannot bring a plugin's answer", {{"error", told.error().message()}});
    const std::lock_guard lock(mutex_);
    taken_.erase(call.id());
}

}  // namespace drover::agent
