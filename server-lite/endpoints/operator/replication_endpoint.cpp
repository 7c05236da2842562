// SPDX-License-Identifier: Apache-2.0
// The Replication service: serves the data that other regions replicate (leader/region_replicator.h).
#include "proto/cluster/replication.pb.h"
#include "rpc/cluster_tls.h"
#include "server-lite/ca/federation.h"
#include "server-lite/endpoints/common.h"

namespace drover::server {
namespace {

template <class T>
void copy_rows(const State& state, google::protobuf::RepeatedPtrField<typename T::Row>& to) {
    state.of<T>().each([&](std::string_view, const RowPtr<T>& row) { *to.Add() = *row; });
}

Status fill_replication(const TokenResolver& resolver, const cluster::ListRequest& r, const State& s,
                        cluster::ReplicationResponse& out) {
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
}

// A certificate replaces the token only in a federation, and only if the listener has verified its role.
Status check_federated_replication(const Replica& replica) {
    if (stored_federation(*replica.store.snapshot()).authoritative_region() != replica.region)
        return Error(Code::PermissionDenied,
                     "this region is not federated with any other: run `drover cluster federate`");
    if (replica.options.tls->accepts_plaintext() || !replica.options.tls->checks_names())
        return Error(
            Code::PermissionDenied,
            "replication needs tls.rpc and tls.verify_server_hostname, without tls.rpc_upgrade_mode");
    return {};
}

}  // namespace

void register_replication_endpoints(Endpoints& e) {
    using namespace cluster;
    const std::vector<TableId> tables = {
        TableId::Namespaces,   TableId::Quotas,      TableId::AccessPolicies, TableId::AccessRoles,
        TableId::AccessTokens, TableId::AuthMethods, TableId::BindingRules,   TableId::AdmissionPolicies,
        TableId::NodePools};
    e.list<ListRequest, ReplicationResponse>("Replication.Read", tables,
                                             [&e](const auto& r, const State& s, const auto&, auto& out) {
                                                 return fill_replication(e.resolver(), r, s, out);
                                             });
    e.list<ListRequest, ReplicationResponse>(
        "Replication.ReadFederated", tables,
        [&e](const auto& r, const State& s, const auto&, auto& out) -> Status {
            DROVER_CHECK(check_federated_replication(e.replica()));
            return fill_replication(e.resolver(), r, s, out);
        });
}

}  // namespace drover::server
