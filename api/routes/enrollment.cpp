// SPDX-License-Identifier: Apache-2.0
// /v1/cluster: the cluster CA, join tokens and enrolled machines.
#include "proto/cluster/enrollment.pb.h"

#include "api/routes/acl.h"
#include "api/server/router.h"

namespace drover::api {
namespace {

constexpr size_t kEnrollBodyBytesMax = 32u << 10;

void get_cluster_ca(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    ask<cluster::ClusterCAResponse>(exchange, "ClusterCA.Get", std::move(request),
                                    answer_read<cluster::ClusterCAResponse>);
}

void import_cluster_ca(const ExchangePtr& exchange) {
    cluster::ImportCARequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::WriteMeta>(exchange, "ClusterCA.Import", std::move(request), answer_done);
}

void rotate_cluster_ca(const ExchangePtr& exchange) {
    cluster::RotateCARequest request;
    if (!exchange->request.body.empty() && !read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::WriteMeta>(exchange, "ClusterCA.Rotate", std::move(request), answer_done);
}

void create_join_token(const ExchangePtr& exchange) {
    cluster::CreateJoinTokenRequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::CreateJoinTokenResponse>(exchange, "JoinTokens.Create", std::move(request),
                                               answer_written<cluster::CreateJoinTokenResponse>);
}

void list_join_tokens(const ExchangePtr& exchange) {
    list_acl(exchange, "JoinTokens.List", &cluster::JoinTokenListResponse::tokens);
}

void revoke_join_token(const ExchangePtr& exchange) {
    remove_acl(exchange, "JoinTokens.Revoke");
}

void enroll_machine(const ExchangePtr& exchange) {
    if (const auto size = exchange->request.body.size(); size > kEnrollBodyBytesMax)
        return exchange->fail(
            413, fmt::format("the body has {} bytes, expected at most {}", size, kEnrollBodyBytesMax));
    cluster::EnrollRequest request;
    if (!read_body(exchange, request)) return;
    call_acl<cluster::EnrollResponse>(
        exchange, "Machines.Enroll", std::move(request),
        [](const ExchangePtr& on, auto& response) { on->reply_json(model::json::encode(response)); });
}

void list_machines(const ExchangePtr& exchange) {
    list_acl(exchange, "Machines.List", &cluster::MachineListResponse::machines);
}

void remove_machine(const ExchangePtr& exchange) {
    remove_acl(exchange, "Machines.Remove");
}

constexpr Route kEnrollmentRoutes[] = {
    {"GET", "/v1/cluster/ca", get_cluster_ca},           {"PUT", "/v1/cluster/ca", import_cluster_ca},
    {"PUT", "/v1/cluster/ca/rotate", rotate_cluster_ca}, {"GET", "/v1/cluster/tokens", list_join_tokens},
    {"PUT", "/v1/cluster/tokens", create_join_token},    {"DELETE", "/v1/cluster/token/*", revoke_join_token},
    {"PUT", "/v1/cluster/enroll", enroll_machine},       {"GET", "/v1/cluster/machines", list_machines},
    {"DELETE", "/v1/cluster/machine/*", remove_machine},
};

}  // namespace

std::span<const Route> enrollment_routes() {
    return kEnrollmentRoutes;
}

}  // namespace drover::api
