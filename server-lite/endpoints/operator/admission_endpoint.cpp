// SPDX-License-Identifier: Apache-2.0
// The Admission service: stores and lists admission policies.
#include "proto/cluster/admission.pb.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/endpoints/common.h"

namespace drover::server {
namespace {

void put_admission_policy(Replica& replica, const cluster::PutAdmissionPolicyRequest& request,
                          Reply<cluster::WriteMeta> done) {
    auto command = command_for(request.write());
    auto& policy = *command.mutable_admission_policy_upsert();
    policy = request.policy();
    auto valid = check_name("policy", policy.name());
    if (valid) valid = check_description(policy.description());
    if (valid) valid = admission::validate_policy(*replica.store.snapshot(), policy);
    if (!valid) return done(std::move(valid).error());
    replica.propose(std::move(command), reply_with_index(std::move(done)));
}

void delete_admission_policy(Replica& replica, const cluster::DeleteByNameRequest& request,
                             Reply<cluster::WriteMeta> done) {
    if (!replica.store.snapshot()->admission_policies.get(request.name()))
        return done(make_error(Code::NotFound, "admission policy {:?} not found", request.name()));
    auto command = command_for(request.write());
    command.set_admission_policy_remove(request.name());
    replica.propose(std::move(command), reply_with_index(std::move(done)));
}

}  // namespace

void register_admission_endpoints(Endpoints& e) {
    using namespace cluster;
    e.list<ListRequest, AdmissionPolicyListResponse>(
        "Admission.List", {TableId::AdmissionPolicies},
        [](const auto& r, const State& s, const ListFilter&, auto& out) -> Status {
            s.admission_policies.scan_prefix(r.query().prefix(),
                                             [&](std::string_view, const RowPtr<AdmissionPolicies>& policy) {
                                                 auto& stub = *out.add_policies();
                                                 stub = *policy;
                                                 stub.clear_policy();
                                                 return true;
                                             });
            return {};
        });
    e.read<NameRequest, AdmissionPolicyResponse>(
        {"Admission.Get", RunOn::CallerIfSmall},
        [](const auto& r) { return Endpoints::Keys{watch::row<AdmissionPolicies>(r.name())}; },
        [](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto policy = s.admission_policies.get(r.name());
            if (!policy) return s.table(TableId::AdmissionPolicies);
            *out.mutable_policy() = *policy;
            return policy->modify_index();
        });
    e.write<PutAdmissionPolicyRequest, WriteMeta>("Admission.Put",
                                                  bind_handler(put_admission_policy, e.replica()));
    e.write<DeleteByNameRequest, WriteMeta>("Admission.Delete",
                                            bind_handler(delete_admission_policy, e.replica()));
}

}  // namespace drover::server
