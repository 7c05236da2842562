// SPDX-License-Identifier: Apache-2.0
// Routes for CSI volumes, snapshots and plugins.
#include "api/routes/csi.h"

#include "api/server/context.h"
#include "api/server/router.h"
#include "base/strings.h"
#include "proto/cluster/csi.pb.h"

namespace drover::api {
namespace {

// Parses the X-Nomad-CSI-Secrets header: "name=value,name=value".
bool read_csi_secrets(const ExchangePtr& exchange, google::protobuf::Map<std::string, std::string>& out) {
    const auto header = exchange->request.header("x-nomad-csi-secrets");
    if (header.empty()) return true;
    for (const auto& pair : split(header, ',')) {
        const auto equals = pair.find('=');
        if (equals == pair.npos)
            return exchange->fail(400, "X-Nomad-CSI-Secrets: expected comma-separated name=value pairs"),
                   false;
        out[pair.substr(0, equals)] = pair.substr(equals + 1);
    }
    return true;
}

bool read_csi_query(const ExchangePtr& exchange, cluster::CSIQuery& request) {
    if (!exchange->args.empty()) request.set_id(exchange->args[0]);
    request.set_plugin_id(exchange->request.param_or("plugin_id", ""));
    request.set_on_node(exchange->request.param_or("node_id", ""));
    return read_csi_secrets(exchange, *request.mutable_secrets()) &&
           read_query(exchange, *request.mutable_query());
}

template <class Response, class Item>
void answer_one(const ExchangePtr& exchange, std::string_view method,
                const google::protobuf::RepeatedPtrField<Item>& (Response::*field)() const,
                const char* missing) {
    cluster::CSIQuery request;
    if (!read_csi_query(exchange, request)) return;
    ask<Response>(exchange, method, std::move(request),
                  [field, missing](const ExchangePtr& on, auto& response) {
                      const auto& found = (response.*field)();
                      if (found.empty()) return on->fail(404, missing, meta_headers(response.meta()));
                      on->reply_json(model::json::encode(found.Get(0)), meta_headers(response.meta()));
                  });
}

void get_csi_volume(const ExchangePtr& exchange) {
    answer_one(exchange, "CSI.GetVolume", &cluster::CSIVolumesResponse::volumes, "volume not found");
}

void get_csi_plugin(const ExchangePtr& exchange) {
    answer_one(exchange, "CSI.GetPlugin", &cluster::CSIPluginsResponse::plugins, "plugin not found");
}

void write_csi_volume(const ExchangePtr& exchange, std::string_view method) {
    cluster::CSIVolumeWriteRequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    if (request.volumes_size() > 0 && !request.volumes(0).namespace_().empty())
        request.mutable_write()->set_namespace_(request.volumes(0).namespace_());
    ask<cluster::CSIVolumeWriteResponse>(exchange, method, std::move(request), answer_json);
}

void create_csi_volume(const ExchangePtr& exchange) {
    write_csi_volume(exchange, "CSIController.Create");
}

void register_csi_volume(const ExchangePtr& exchange) {
    write_csi_volume(exchange, "CSIController.Register");
}

void end_csi(const ExchangePtr& exchange, std::string_view method) {
    const auto& asked = exchange->request;
    cluster::CSIRequest request;
    bool force = false;
    if (!read_flag(exchange, "force", force) || !read_csi_secrets(exchange, *request.mutable_secrets()))
        return;
    read_write(exchange, *request.mutable_write());
    request.set_id(exchange->args.empty() ? asked.param_or("snapshot_id", "") : exchange->args[0]);
    request.set_plugin_id(asked.param_or("plugin_id", ""));
    request.set_on_node(asked.param_or("node", ""));
    request.set_force(force);
    ask<cluster::WriteMeta>(exchange, method, std::move(request), answer_json);
}

void deregister_csi_volume(const ExchangePtr& exchange) {
    end_csi(exchange, "CSI.Deregister");
}

void delete_csi_volume(const ExchangePtr& exchange) {
    end_csi(exchange, "CSIController.Delete");
}

void detach_csi_volume(const ExchangePtr& exchange) {
    end_csi(exchange, "CSI.Detach");
}

void delete_csi_snapshot(const ExchangePtr& exchange) {
    end_csi(exchange, "CSIController.DeleteSnapshot");
}

void list_csi_snapshots(const ExchangePtr& exchange) {
    if (cluster::CSIQuery request; read_csi_query(exchange, request))
        ask<cluster::CSISnapshotsResponse>(exchange, "CSIController.ListSnapshots", std::move(request),
                                           answer_read<cluster::CSISnapshotsResponse>);
}

void list_external_volumes(const ExchangePtr& exchange) {
    if (cluster::CSIQuery request; read_csi_query(exchange, request))
        ask<cluster::CSIExternalVolumesResponse>(exchange, "CSIController.ListExternal", std::move(request),
                                                 answer_read<cluster::CSIExternalVolumesResponse>);
}

constexpr Route kCsiRoutes[] = {
    {"PUT", "/v1/volumes", register_csi_volume},
    {"GET", "/v1/volumes/external", list_external_volumes},
    {"GET", "/v1/volumes/snapshot", list_csi_snapshots},
    {"PUT", "/v1/volumes/snapshot", rpc<cluster::CSISnapshotRequest>("CSIController.CreateSnapshot").body()},
    {"DELETE", "/v1/volumes/snapshot", delete_csi_snapshot},
    {"GET", "/v1/volume/csi/*", get_csi_volume},
    {"PUT", "/v1/volume/csi/*", register_csi_volume},
    {"DELETE", "/v1/volume/csi/*", deregister_csi_volume},
    {"PUT", "/v1/volume/csi/*/create", create_csi_volume},
    {"DELETE", "/v1/volume/csi/*/delete", delete_csi_volume},
    {"DELETE", "/v1/volume/csi/*/detach", detach_csi_volume},
    {"GET", "/v1/plugin/csi/*", get_csi_plugin},
};

}  // namespace

void list_csi_volumes(const ExchangePtr& exchange) {
    if (cluster::CSIQuery request; read_csi_query(exchange, request))
        answer_list(exchange, "CSI.ListVolumes", std::move(request), &cluster::CSIVolumesResponse::volumes);
}

void list_csi_plugins(const ExchangePtr& exchange) {
    if (cluster::CSIQuery request; read_csi_query(exchange, request))
        answer_list(exchange, "CSI.ListPlugins", std::move(request), &cluster::CSIPluginsResponse::plugins);
}

std::span<const Route> csi_routes() {
    return kCsiRoutes;
}

}  // namespace drover::api
