// SPDX-License-Identifier: Apache-2.0
// Routes for admission policies. They have the paths of Nomad's Sentinel API, so that its clients can manage
// them.
#include "api/routes/acl.h"
#include "api/server/router.h"
#include "proto/cluster/admission.pb.h"

namespace drover::api {
namespace {

void put_admission_policy(const ExchangePtr& exchange) {
    cluster::PutAdmissionPolicyRequest request;
    if (!read_body(exchange, *request.mutable_policy())) return;
    if (request.policy().name() != exchange->args[0])
        return exchange->fail(400, fmt::format("the policy's name is {:?} in the body, but {:?} in the path",
                                               request.policy().name(), exchange->args[0]));
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::WriteMeta>(exchange, "Admission.Put", std::move(request), answer_done);
}

constexpr Route kAdmissionRoutes[] = {
    {"GET", "/v1/sentinel/policies", list_acl("Admission.List").returns("policies")},
    {"GET", "/v1/sentinel/policy/**",
     get_acl("Admission.Get").returns("policy").or_404("admission policy not found")},
    {"PUT", "/v1/sentinel/policy/**", put_admission_policy},
    {"DELETE", "/v1/sentinel/policy/**", remove_acl("Admission.Delete")},
};

}  // namespace

std::span<const Route> admission_routes() {
    return kAdmissionRoutes;
}

}  // namespace drover::api
