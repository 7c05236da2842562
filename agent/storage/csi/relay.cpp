// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/csi/relay.h"

#include "base/log.h"

namespace drover::agent {

void CsiRelay::update() {
    const std::lock_guard lock(mutex_);
    if (plugins_.serves_leader() && !std::exchange(polling_, true)) poller_.run([this] { poll(); });
}

void CsiRelay::poll() {
    const IsCancelled stopping = [this] { return poller_.stopping(); };
    while (!stopping()) {
        cluster::CSICallsRequest request;
        {
            const std::lock_guard lock(mutex_);
            if (!(polling_ = plugins_.serves_leader())) return;
            request.mutable_taken()->Assign(taken_.begin(), taken_.end());
        }
        const auto got = servers_.call<cluster::CSICallsResponse>("CSI.Calls", std::move(request), stopping);
        if (!got) {
            log::debug("client.csi", "cannot poll the servers for CSI calls",
                       {{"error", got.error().message()}});
            poller_.pause(std::chrono::seconds(1));
            continue;
        }
        const std::lock_guard lock(mutex_);
        for (const auto& call : got->calls())
            if (taken_.insert(call.id()).second) calls_.run([this, call] { serve(call); });
    }
}

Result<std::string> CsiRelay::execute(const cluster::CSICall& call) {
    const IsCancelled stopping = [this] { return calls_.stopping(); };
    if (call.method().starts_with("Controller/")) {
        DROVER_TRY(const auto plugin, plugins_.find(call.plugin_id(), CsiRole::Controller));
        return plugin.endpoint.call_bytes(call.method(), call.request(), stopping);
    }
    csi::NodeExpandVolumeRequest request;
    if (call.method() != "Node/NodeExpandVolume" || !request.ParseFromString(call.request()))
        return make_error(Code::Unimplemented, "this agent cannot relay {}", call.method());
    DROVER_CHECK(mounts_.expand(call.plugin_id(), std::move(request), stopping));
    return "";
}

void CsiRelay::serve(const cluster::CSICall& call) {
    auto made = execute(call);
    if (calls_.stopping()) return;  // the servers resend the call after the agent restarts
    cluster::CSIAnswerRequest request;
    request.set_call_id(call.id());
    if (made) {
        request.set_response(std::move(*made));
    } else {
        request.set_code(static_cast<int32_t>(made.error().code()));
        request.set_error(made.error().message());
    }
    if (const auto reported = servers_.call<cluster::Empty>("CSI.Answer", std::move(request),
                                                            [this] { return calls_.stopping(); });
        !reported)
        log::debug("client.csi", "cannot send a plugin's response to the servers",
                   {{"error", reported.error().message()}});
    const std::lock_guard lock(mutex_);
    taken_.erase(call.id());
}

}  // namespace drover::agent
