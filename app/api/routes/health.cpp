// SPDX-License-Identifier: Apache-2.0
// Routes for the cluster's problems, utilization and plugin versions. None is a blocking query.
#include "api/server/context.h"
#include "api/server/router.h"
#include "proto/cluster/health.pb.h"

namespace drover::api {
namespace {

void get_utilization(const ExchangePtr& exchange) {
    cluster::UtilizationRequest request;
    bool gpus = false;
    if (!read_query(exchange, *request.mutable_query()) || !read_flag(exchange, "gpus", gpus)) return;
    request.set_gpus(gpus);
    request.set_node_id(std::string(exchange->request.param_or("node_id", "")));
    ask<cluster::UtilizationResponse>(exchange, "ClusterHealth.Utilization", std::move(request),
                                      [](const ExchangePtr& on, const auto& response) {
                                          on->reply_json(model::json::encode(response.utilization()));
                                      });
}

constexpr Route kHealthRoutes[] = {
    {"GET", "/v1/plugins/versions",
     rpc<cluster::ListRequest>("ClusterHealth.PluginVersions").returns("versions").without_meta_headers()},
    {"GET", "/v1/problems",
     rpc<cluster::ListRequest>("ClusterHealth.Problems").returns("list").without_meta_headers()},
    {"GET", "/v1/utilization", get_utilization},
};

}  // namespace

std::span<const Route> health_routes() {
    return kHealthRoutes;
}

}  // namespace drover::api
