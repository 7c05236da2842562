// SPDX-License-Identifier: Apache-2.0
// The Replication service: serves the data that other regions replicate (leader/region_replicator.h).
#include "proto/cluster/replication.pb.h"
#include "server-lite/endpoints/common.h"

namespace drover::server {
namespace {

template <class T>
void copy_rows(const State& state, google::protobuf::RepeatedPtrField<typename T::Row>& to) {
    state.of<T>().each([&](std::string_view, const RowPtr<T>& row) { *to.Add() = *row; });
}

}  // namespace

void register_replication_endpoints(Endpoints& e) {
    using namespace cluster;
    e.list<ListRequest, ReplicationResponse>(
        "Replication.Read",
        {TableId::Namespaces, TableId::Quotas, TableId::AccessPolicies, TableId::AccessRoles,
         TableId::AccessTokens, TableId::AuthMethods, TableId::BindingRules, TableId::AdmissionPolicies,
         TableId::NodePools},
        [&resolver = e.resolver()](const ListRequest& r, const State& s, const ListFilter&,
                                   ReplicationResponse& out) -> Status {
            copy_rows<AdmissionPolicies>(s, *out.mutable_admission_policies());
            copy_rows<NodePools>(s, *out.mutable_node_pools());
            copy_rows<Namespaces>(s, *out.mutable_namespaces());
            copy_rows<Quotas>(s, *out.mutable_quotas());
            out.set_access_control(resolver.enabled());
            if (!out.access_control()) return {};
            copy_rows<AccessPolicies>(s, *out.mutable_policies());
            copy_rows<AccessRoles>(s, *out.mutable_roles());
            copy_rows<AuthMethods>(s, *out.mutable_auth_methods());
            copy_rows<BindingRules>(s, *out.mutable_binding_rules());
            // Restored rows keep their old indexes, so send all tokens after a snapshot restore.
            const auto since = s.restored > r.query().min_index() ? 0 : r.query().min_index();
            s.access_tokens.each([&](std::string_view, const RowPtr<AccessTokens>& token) {
                if (!token->global()) return;
                if (token->modify_index() > since)
                    *out.add_tokens() = *token;
                else
                    out.add_same_tokens(token->accessor_id());
            });
            return {};
        });
}

}  // namespace drover::server
