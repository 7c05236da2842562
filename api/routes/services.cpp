// SPDX-License-Identifier: Apache-2.0
// /v1/services, /v1/service/*, and the services of a job or an allocation.
#include "api/server/context.h"
#include "api/server/router.h"

namespace drover::api {
namespace {

void list_services(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    answer_list<cluster::ServiceListResponse>(exchange, "Service.List", std::move(request),
                                              &cluster::ServiceListResponse::namespaces);
}

void answer_instances(const ExchangePtr& exchange, cluster::ServiceInstancesRequest request) {
    if (!read_query(exchange, *request.mutable_query())) return;
    answer_list<cluster::ServiceInstancesResponse>(exchange, "Service.Instances", std::move(request),
                                                   &cluster::ServiceInstancesResponse::services);
}

void get_service(const ExchangePtr& exchange) {
    cluster::ServiceInstancesRequest request;
    request.set_service_name(exchange->args[0]);
    request.set_choose(exchange->request.param_or("choose", ""));
    answer_instances(exchange, std::move(request));
}

void services_of_job(const ExchangePtr& exchange) {
    cluster::ServiceInstancesRequest request;
    request.set_job_id(exchange->args[0]);
    answer_instances(exchange, std::move(request));
}

void services_of_alloc(const ExchangePtr& exchange) {
    cluster::ServiceInstancesRequest request;
    request.set_alloc_id(exchange->args[0]);
    answer_instances(exchange, std::move(request));
}

void delete_service(const ExchangePtr& exchange) {
    cluster::ServiceDeleteRequest request;
    read_write(exchange, *request.mutable_write());
    request.set_service_name(exchange->args[0]);
    request.set_id(exchange->args[1]);
    ask<cluster::WriteMeta>(exchange, "Service.Delete", std::move(request),
                            [](const ExchangePtr& on, auto&) { on->reply_empty(); });
}

constexpr Route kServiceRoutes[] = {
    {"GET", "/v1/services", list_services},
    {"GET", "/v1/service/*", get_service},
    {"DELETE", "/v1/service/*/*", delete_service},
    {"GET", "/v1/job/**/services", services_of_job},
    {"GET", "/v1/allocation/*/services", services_of_alloc},
};

}  // namespace

std::span<const Route> service_routes() {
    return kServiceRoutes;
}

}  // namespace drover::api
