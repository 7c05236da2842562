// SPDX-License-Identifier: Apache-2.0
// Puts stored ACL objects into responses: adds their hashes and redacts private keys.
#pragma once
#include <string>
#include <string_view>

#include "proto/cluster/login.pb.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/state/state.h"

namespace drover::server {

// Replaces a secret in responses. In an update, it stands for the stored secret.
inline constexpr std::string_view kRedactedSecret = "redacted";

// Returns a digest of the fields that users write, so it is the same in every region.
std::string content_hash(const google::protobuf::Message& object);
// Omits the method's secrets, because anyone can list its hash.
std::string content_hash(model::ACLAuthMethod method);

void set_object(cluster::PolicyResponse& response, const model::ACLPolicy& policy);
void set_object(cluster::TokenResponse& response, const model::ACLToken& token);
void set_object(cluster::RoleResponse& response, const model::ACLRole& role);
void set_object(cluster::AuthMethodResponse& response, const model::ACLAuthMethod& method);
void set_object(cluster::BindingRuleResponse& response, const model::ACLBindingRule& rule);

// Returns a function that responds to a write with the row of table T that has this key.
template <class Response, class T>
auto respond_with_row(std::string key) {
    return [key = std::move(key)](const State& state, uint64_t index) {
        Response response;
        response.mutable_meta()->set_index(index);
        if (const auto row = state.of<T>().get(key)) set_object(response, *row);
        return response;
    };
}

// Responds to a retried write. Scans the table, because a generated ID is not in the request.
template <class Response, class T>
Result<Response> respond_to_retry(const google::protobuf::Message& /*request*/, const State& state,
                                  uint64_t index) {
    RowPtr<T> written;
    state.of<T>().each([&](std::string_view, const RowPtr<T>& row) {
        if (row->modify_index() == index) written = row;
    });
    if (!written) return superseded_error("ACL object", index);
    Response response;
    response.mutable_meta()->set_index(index);
    set_object(response, *written);
    return response;
}

}  // namespace drover::server
