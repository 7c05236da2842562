// SPDX-License-Identifier: Apache-2.0
// /v1/cluster: the cluster CA, join tokens, enrolled machines and federation.
#include "proto/cluster/enrollment.pb.h"

#include "api/routes/acl.h"
#include "api/server/router.h"
#include "proto/cluster/regions.pb.h"

namespace drover::api {
namespace {

constexpr size_t kEnrollBodyBytesMax = 32u << 10, kAdmitRegionBodyBytesMax = 128u << 10;

void rotate_cluster_ca(const ExchangePtr& exchange) {
    cluster::RotateCARequest request;
    if (!exchange->request.body.empty() && !read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::WriteMeta>(exchange, "ClusterCA.Rotate", std::move(request), answer_done);
}

// Like read_body(), with a lower limit for routes that need no ACL token.
bool read_limited_body(const ExchangePtr& exchange, size_t bytes_max, google::protobuf::Message& request) {
    const auto size = exchange->request.body.size();
    if (size <= bytes_max) return read_body(exchange, request);
    exchange->fail(413, fmt::format("the body has {} bytes, expected at most {}", size, bytes_max));
    return false;
}

void request_certificate(const ExchangePtr& exchange, std::string_view method, ErrorHandler on_error) {
    cluster::EnrollRequest request;
    if (!read_limited_body(exchange, kEnrollBodyBytesMax, request)) return;
    ask<cluster::EnrollResponse>(exchange, method, std::move(request), answer_json, on_error);
}

void fall_back_to_leader(const ExchangePtr& exchange, const Error& error) {
    if (error.code() != Code::FailedPrecondition) return fail_acl(exchange, error);
    request_certificate(exchange, "Machines.Enroll", fail_acl);
}

void enroll_machine(const ExchangePtr& exchange) {
    bool leaderless = false;
    if (!read_flag(exchange, "leaderless", leaderless)) return;
    if (leaderless) return request_certificate(exchange, "Machines.RenewWithoutLeader", fall_back_to_leader);
    request_certificate(exchange, "Machines.Enroll", fail_acl);
}

void admit_region(const ExchangePtr& exchange) {
    cluster::AdmitRegionRequest request;
    if (!read_limited_body(exchange, kAdmitRegionBodyBytesMax, request)) return;
    call_acl<cluster::FederationResponse>(exchange, "Regions.Admit", std::move(request), answer_json);
}

constexpr Route kEnrollmentRoutes[] = {
    {"GET", "/v1/cluster/ca", rpc<cluster::ListRequest>("ClusterCA.Get")},
    {"PUT", "/v1/cluster/ca", acl_rpc<cluster::ImportCARequest>("ClusterCA.Import").body().returns_nothing()},
    {"PUT", "/v1/cluster/ca/rotate", rotate_cluster_ca},
    {"GET", "/v1/cluster/tokens", list_acl("JoinTokens.List").returns("tokens")},
    {"PUT", "/v1/cluster/tokens", acl_rpc<cluster::CreateJoinTokenRequest>("JoinTokens.Create").body()},
    {"DELETE", "/v1/cluster/token/*", remove_acl("JoinTokens.Revoke")},
    {"PUT", "/v1/cluster/enroll", enroll_machine},
    {"GET", "/v1/cluster/machines", list_acl("Machines.List").returns("machines")},
    {"DELETE", "/v1/cluster/machine/*", remove_acl("Machines.Remove")},
    {"PUT", "/v1/cluster/federation", acl_rpc<cluster::FederateRequest>("Regions.Federate").body()},
    {"PUT", "/v1/cluster/federation/admit", admit_region},
    {"DELETE", "/v1/cluster/region/*", remove_acl("Regions.Remove")},
};

}  // namespace

std::span<const Route> enrollment_routes() {
    return kEnrollmentRoutes;
}

}  // namespace drover::api
