// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/volume/csi_ownership.h"

#include "model/csi.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/csi_calls.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

constexpr std::string_view kCsiWriteVolume = "csi-write-volume";

// The external IDs of a plugin's volumes, split by whether a token has a given capability in the volume's
// namespace. An ID registered in several namespaces can be in both sets.
struct ExternalIds {
    std::set<std::string> allowed, denied;
};

Result<ExternalIds> external_ids(const CsiDependencies& deps, const std::string& token,
                                 const std::string& plugin_id, std::string_view capability) {
    const auto state = deps.replica.store.snapshot();
    DROVER_TRY(const auto caller, deps.resolver.resolve(*state, token));
    const auto need = acl::RequiredCapability::parse(capability).value();
    ExternalIds ids;
    state->csi_volumes.each([&](std::string_view, const RowPtr<CsiVolumes>& volume) {
        if (volume->plugin_id() != plugin_id) return;
        (caller->rights.may(need, volume->namespace_()) ? ids.allowed : ids.denied)
            .insert(volume->external_id());
    });
    return ids;
}

Error owned_elsewhere(std::string_view kind, const std::string& id, const std::string& plugin_id) {
    return make_error(Code::PermissionDenied,
                      "Permission denied: {} {:?} of plugin {:?} belongs to another namespace: use a token "
                      "that has {} there too",
                      kind, id, plugin_id, kCsiWriteVolume);
}

Error unknown_snapshot_owner(const std::string& id, const std::string& plugin_id) {
    return make_error(Code::PermissionDenied,
                      "Permission denied: plugin {:?} reports no source volume for snapshot {:?}: check the "
                      "ID, or use a token that has {} in every namespace that uses the plugin",
                      plugin_id, id, kCsiWriteVolume);
}

}  // namespace

Result<std::set<std::string>> hidden_external_ids(const CsiDependencies& deps, const std::string& token,
                                                  const std::string& plugin_id) {
    DROVER_TRY(auto ids, external_ids(deps, token, plugin_id, capability_of("CSI.ListVolumes")));
    for (const auto& id : ids.allowed) ids.denied.erase(id);
    return std::move(ids.denied);
}

Status authorize_external_id(const CsiDependencies& deps, const std::string& token,
                             const std::string& plugin_id, const std::string& external_id) {
    DROVER_TRY(const auto ids, external_ids(deps, token, plugin_id, kCsiWriteVolume));
    if (ids.denied.contains(external_id)) return owned_elsewhere("volume", external_id, plugin_id);
    return {};
}

void authorize_csi_snapshot(const CsiDependencies& deps, const std::string& token,
                            const std::string& plugin_id, const std::string& snapshot_id,
                            const google::protobuf::Map<std::string, std::string>& secrets,
                            std::function<void(Status)> done) {
    auto ids = external_ids(deps, token, plugin_id, kCsiWriteVolume);
    if (!ids) return done(ids.error());
    if (ids->denied.empty()) return done({});
    const auto controller = csi_controller(*deps.replica.store.snapshot(), plugin_id);
    if (!controller) return done(controller.error());
    if (!controller->supports_list_snapshots()) return done(unknown_snapshot_owner(snapshot_id, plugin_id));
    const auto calls = deps.current_calls();
    if (!calls) return done(no_leader_error());

    auto check = [denied = std::move(ids->denied), plugin_id,
                  snapshot_id](const csi::ListSnapshotsResponse& response) -> Status {
        for (const auto& entry : response.entries()) {
            const auto& source = entry.snapshot().source_volume_id();
            if (entry.snapshot().snapshot_id() != snapshot_id || source.empty()) continue;
            if (denied.contains(source)) return owned_elsewhere("snapshot", snapshot_id, plugin_id);
            return {};
        }
        return unknown_snapshot_owner(snapshot_id, plugin_id);
    };
    csi::ListRequest request;
    request.set_snapshot_id(snapshot_id);
    *request.mutable_secrets() = secrets;
    calls->call<csi::ListSnapshotsResponse>(plugin_id, "Controller/ListSnapshots", request,
                                            [check = std::move(check), done = std::move(done)](
                                                const Result<csi::ListSnapshotsResponse>& response) {
                                                done(response ? check(*response) : Status(response.error()));
                                            });
}

}  // namespace drover::server
