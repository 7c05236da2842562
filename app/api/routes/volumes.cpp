// SPDX-License-Identifier: Apache-2.0
// Routes for dynamic host volumes and their claims.
#include "model/volumes.h"
#include "api/routes/csi.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/clock.h"
#include "proto/cluster/volumes.pb.h"

namespace drover::api {
namespace {

// How long a write waits for the volume's node, unless `wait` is given.
constexpr int64_t kVolumeCreateWaitNs = 65 * kSecond;  // longer than a plugin may take
constexpr int64_t kVolumeDeleteWaitNs = 5 * kSecond;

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

// Waits until the node has carried out the volume's pending operation, or until the query's wait time is
// over. `then` receives the volume, or null if it is gone or unreadable: the write has succeeded either way.
void await_volume(const ExchangePtr& exchange, const cluster::VolumeQuery& request,
                  const std::function<void(const model::HostVolume*)>& then) {
    const int64_t deadline = mono_now() + request.query().max_wait_ns();
    ports::call<cluster::VolumeGetResponse>(
        exchange->cluster(), "Volumes.Get", request,
        [exchange, request, deadline, then](const Result<cluster::VolumeGetResponse>& response) {
            if (!response || !response->has_volume()) return then(nullptr);
            const int64_t left = deadline - mono_now();
            if (left <= 0 || !model::awaits_node(response->volume())) return then(&response->volume());
            auto next = request;
            next.mutable_query()->set_min_index(response->meta().index());
            next.mutable_query()->set_max_wait_ns(left);
            await_volume(exchange, next, then);
        },
        exchange->cancel);
}

// Builds the query for await_volume(). Responds with 400 and returns false if a parameter is invalid.
bool read_volume_wait(const ExchangePtr& exchange, const cluster::WriteOptions& write,
                      int64_t default_wait_ns, cluster::VolumeQuery& request) {
    cluster::QueryOptions given;
    if (!read_query(exchange, given)) return false;
    auto& query = *request.mutable_query();
    query.set_region(write.region());
    query.set_namespace_(write.namespace_());
    query.set_auth_token(write.auth_token());
    query.set_max_wait_ns(given.max_wait_ns() > 0 ? std::min(given.max_wait_ns(), 10 * kMinute)
                                                  : default_wait_ns);
    return true;
}

void write_volume(const ExchangePtr& exchange, std::string_view method) {
    cluster::VolumeWriteRequest request;
    if (!read_body(exchange, request)) return;
    if (!request.has_volume()) return exchange->fail(400, "Volume must be specified");
    read_write(exchange, *request.mutable_write());
    if (const auto& ns = request.volume().namespace_(); !ns.empty())
        request.mutable_write()->set_namespace_(ns);
    cluster::VolumeQuery query;
    if (!read_volume_wait(exchange, request.write(), kVolumeCreateWaitNs, query)) return;
    ask<cluster::VolumeWriteResponse>(
        exchange, method, std::move(request), [query](const ExchangePtr& on, auto& response) mutable {
            query.set_id(response.volume().id());
            await_volume(on, query, [on, response](const model::HostVolume* volume) mutable {
                if (volume) *response.mutable_volume() = *volume;
                answer_json(on, response);
            });
        });
}

void create_volume(const ExchangePtr& exchange) {
    write_volume(exchange, "Volumes.Create");
}

void register_volume(const ExchangePtr& exchange) {
    write_volume(exchange, "Volumes.Register");
}

void delete_volume(const ExchangePtr& exchange) {
    cluster::VolumeDeleteRequest request;
    bool force = false;
    if (!read_flag(exchange, "force", force)) return;
    read_write(exchange, *request.mutable_write());
    request.set_id(exchange->args[0]);
    request.set_force(force);
    cluster::VolumeQuery query;
    query.set_id(request.id());
    if (!read_volume_wait(exchange, request.write(), kVolumeDeleteWaitNs, query)) return;
    ask<cluster::WriteMeta>(
        exchange, "Volumes.Delete", std::move(request), [query](const ExchangePtr& on, auto& meta) {
            await_volume(on, query, [on, meta](const model::HostVolume*) { answer_json(on, meta); });
        });
}

void list_claims(const ExchangePtr& exchange) {
    cluster::VolumeQuery request;
    if (!volume_query(exchange, request)) return;
    answer_list<cluster::VolumeClaimsResponse>(exchange, "Volumes.Claims", std::move(request),
                                               &cluster::VolumeClaimsResponse::claims);
}

constexpr Route kVolumeRoutes[] = {
    {"GET", "/v1/volumes", list_volumes},
    {"GET", "/v1/volumes/claims", list_claims},
    {"DELETE", "/v1/volumes/claim/*", rpc<cluster::VolumeDeleteRequest>("Volumes.DeleteClaim").path("id")},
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
