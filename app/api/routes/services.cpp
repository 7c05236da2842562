// SPDX-License-Identifier: Apache-2.0
// /v1/services, /v1/service/*, and the services of a job or an allocation.
#include "api/server/context.h"
#include "api/server/router.h"

namespace drover::api {
namespace {

constexpr RpcRoute kServiceInstances =
    rpc<cluster::ServiceInstancesRequest>("Service.Instances").returns("services");

constexpr Route kServiceRoutes[] = {
    {"GET", "/v1/services", rpc<cluster::ListRequest>("Service.List").returns("namespaces")},
    {"GET", "/v1/service/*", kServiceInstances.path("service_name").param("choose").param("all")},
    {"DELETE", "/v1/service/*/*",
     rpc<cluster::ServiceDeleteRequest>("Service.Delete").path("service_name").path("id").returns_nothing()},
    {"GET", "/v1/job/**/services", kServiceInstances.path("job_id")},
    {"GET", "/v1/allocation/*/services", kServiceInstances.path("alloc_id")},
};

}  // namespace

std::span<const Route> service_routes() {
    return kServiceRoutes;
}

}  // namespace drover::api
