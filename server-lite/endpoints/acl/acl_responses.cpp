// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/acl/acl_responses.h"

#include "base/clock.h"
#include "crypto/digest.h"
#include "model/json/json.h"
#include "model/server_fields.h"

namespace drover::server {
namespace {

template <class Object>
void copy_with_hash(const Object& stored, Object& out) {
    out = stored;
    out.set_hash(content_hash(stored));
}

void redact_private_key(model::ACLAuthMethodConfig& config) {
    if (config.oidc_client_assertion().private_key().pem_key().empty()) return;
    config.mutable_oidc_client_assertion()->mutable_private_key()->set_pem_key(std::string(kRedactedSecret));
}

}  // namespace

std::string content_hash(const google::protobuf::Message& object) {
    const std::unique_ptr<google::protobuf::Message> content(object.New());
    content->CopyFrom(object);
    model::clear_server_fields(*content);
    return crypto::sha256(model::json::encode(*content));  // JSON, because it sorts the keys of maps
}

std::string content_hash(model::ACLAuthMethod method) {
    method.mutable_config()->clear_oidc_client_secret();
    redact_private_key(*method.mutable_config());
    return content_hash(static_cast<const google::protobuf::Message&>(method));
}

void set_object(cluster::PolicyResponse& response, const model::ACLPolicy& policy) {
    copy_with_hash(policy, *response.mutable_policy());
}

void set_object(cluster::TokenResponse& response, const model::ACLToken& token) {
    copy_with_hash(token, *response.mutable_token());
    // Version 0.1.0 did not store the TTL. Only a TTL gives a token a lifetime of whole seconds.
    const int64_t lifetime = std::max(token.expiration_time(), token.create_time()) - token.create_time();
    if (token.expiration_ttl() == 0 && lifetime % kSecond == 0)
        response.mutable_token()->set_expiration_ttl(lifetime);
}

void set_object(cluster::RoleResponse& response, const model::ACLRole& role) {
    copy_with_hash(role, *response.mutable_role());
}

void set_object(cluster::AuthMethodResponse& response, const model::ACLAuthMethod& method) {
    copy_with_hash(method, *response.mutable_method());
    redact_private_key(*response.mutable_method()->mutable_config());
}

void set_object(cluster::BindingRuleResponse& response, const model::ACLBindingRule& rule) {
    copy_with_hash(rule, *response.mutable_rule());
}

}  // namespace drover::server
