// SPDX-License-Identifier: Apache-2.0
// Routes for dynamic host volumes and their claims.
#include "api/routes/csi.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "proto/cluster/volumes.pb.h"

namespace drover::api {
namespace {

bool volume_query(const ExchangePtr& exchange, cluster::VolumeQuery& request) {
    const auto& asked = exchange->request;
    request.set_on_node(asked.param_or("node_id", ""));
    request.set_node_pool(asked.param_or("node_pool", ""));
    request.set_job_id(asked.param_or("job_id", ""));
    request.set_task_group(asked.param_or("task_group", ""));
    request.set_volume_name(asked.param_or("volume_name", ""));
    return read_query(exchange, *request.mutable_query());
}

void list_volumes(const ExchangePtr& exchange) {
    const auto type = exchange->request.param_or("type", "");
    if (type == "csi") return list_csi_volumes(exchange);
    if (type != "host") return no_items(exchange);
    cluster::VolumeQuery request;
    if (!volume_query(exchange, request)) return;
    answer_list<cluster::VolumeListResponse>(exchange, "Volumes.List", std::move(request),
                                             &cluster::VolumeListResponse::volumes);
}

void get_volume(const ExchangePtr& exchange) {
    cluster::VolumeQuery request;
    if (!volume_query(exchange, request)) return;
    request.set_id(exchange->args[0]);
    ask<cluster::VolumeGetResponse>(
        exchange, "Volumes.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_volume())
                return on->fail(404, "volume not found", meta_headers(response.meta()));
            on->reply_json(model::json::encode(response.volume()), meta_headers(response.meta()));
        });
}

void write_volume(const ExchangePtr& exchange, std::string_view method) {
    cluster::VolumeWriteRequest request;
    if (!read_body(exchange, request)) return;
    if (!request.has_volume()) return exchange->fail(400, "Volume must be specified");
    read_write(exchange, *request.mutable_write());
    if (const auto& ns = request.volume().namespace_(); !ns.empty())
        request.mutable_write()->set_namespace_(ns);
    ask<cluster::VolumeWriteResponse>(exchange, method, std::move(request),
                                      answer_written<cluster::VolumeWriteResponse>);
}

void create_volume(const ExchangePtr& exchange) {
    write_volume(exchange, "Volumes.Create");
}

void register_volume(const ExchangePtr& exchange) {
    write_volume(exchange, "Volumes.Register");
}

void delete_by_id(const ExchangePtr& exchange, std::string_view method) {
    cluster::VolumeDeleteRequest request;
    bool force = false;
    if (!read_flag(exchange, "force", force)) return;
    read_write(exchange, *request.mutable_write());
    request.set_id(exchange->args[0]);
    request.set_force(force);
    ask<cluster::WriteMeta>(exchange, method, std::move(request), [](const ExchangePtr& on, auto& meta) {
        on->reply_json(model::json::encode(meta));
    });
}

void delete_volume(const ExchangePtr& exchange) {
    delete_by_id(exchange, "Volumes.Delete");
}

void list_claims(const ExchangePtr& exchange) {
    cluster::VolumeQuery request;
    if (!volume_query(exchange, request)) return;
    answer_list<cluster::VolumeClaimsResponse>(exchange, "Volumes.Claims", std::move(request),
                                               &cluster::VolumeClaimsResponse::claims);
}

void delete_claim(const ExchangePtr& exchange) {
    delete_by_id(exchange, "Volumes.DeleteClaim");
}

constexpr Route kVolumeRoutes[] = {
    {"GET", "/v1/volumes", list_volumes},
    {"GET", "/v1/volumes/claims", list_claims},
    {"DELETE", "/v1/volumes/claim/*", delete_claim},
    {"PUT", "/v1/volume/host/create", create_volume},
    {"PUT", "/v1/volume/host/register", register_volume},
    {"GET", "/v1/volume/host/*", get_volume},
    {"DELETE", "/v1/volume/host/*", delete_volume},
};

}  // namespace

std::span<const Route> volume_routes() {
    return kVolumeRoutes;
}

}  // namespace drover::api
