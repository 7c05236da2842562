// SPDX-License-Identifier: Apache-2.0
// /v1/allocations, /v1/allocation/*: what the servers know. What only the node knows is in client.cpp.
#include "api/server/context.h"
#include "api/server/router.h"
#include "model/resources.h"
#include "proto/cluster/restart.pb.h"

namespace drover::api {
namespace {

void list_allocs(const ExchangePtr& exchange) {
    cluster::AllocListRequest request;
    bool resources = false;
    bool task_states = true;
    if (!read_flag(exchange, "resources", resources) || !read_flag(exchange, "task_states", task_states) ||
        !read_query(exchange, *request.mutable_query()))
        return;
    request.set_resources(resources);
    request.set_without_task_states(!task_states);
    answer_list<cluster::AllocListResponse>(exchange, "Alloc.List", std::move(request),
                                            &cluster::AllocListResponse::allocs);
}

void get_alloc(const ExchangePtr& exchange) {
    cluster::AllocGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_alloc_id(exchange->args[0]);
    ask<cluster::AllocGetResponse>(
        exchange, "Alloc.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_alloc()) return on->fail(404, "alloc not found", meta_headers(response.meta()));
            model::fill_legacy_resources(*response.mutable_alloc());
            on->reply_json(model::json::encode(response.alloc()), meta_headers(response.meta()));
        });
}

constexpr Route kAllocRoutes[] = {
    {"GET", "/v1/allocations", list_allocs},
    {"PUT", "/v1/allocation/*/stop",
     rpc<cluster::AllocStopRequest>("Alloc.Stop")
         .path("alloc_id")
         .param("no_shutdown_delay")
         .param("reschedule")
         .param("force")},
    {"PUT", "/v1/allocation/*/restart-turn",
     rpc<cluster::RestartTurnRequest>("Restarts.Request").path("alloc_id")},
    {"GET", "/v1/allocation/*/restart-turn",
     rpc<cluster::RestartProgressRequest>("Restarts.Progress").path("alloc_id").returns("progress")},
    {"GET", "/v1/allocation/*", get_alloc},
};

}  // namespace

std::span<const Route> alloc_routes() {
    return kAllocRoutes;
}

}  // namespace drover::api
