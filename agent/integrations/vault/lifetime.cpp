// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/vault/lifetime.h"

#include "agent/integrations/common/lease.h"
#include "model/json/json.h"
#include "proto/model/value.pb.h"

namespace drover::agent {
namespace {

const model::Value& member(const model::Value& object, const char* name) {
    const auto& fields = object.map_value().fields();
    const auto found = fields.find(name);
    return found == fields.end() ? model::Value::default_instance() : found->second;
}

bool has_text(const model::Value& object, const char* name) {
    return !member(object, name).string_value().empty();
}

int64_t duration(const model::Value& object, const char* name) {
    return seconds(member(object, name).int_value());
}

}  // namespace

VaultLifetime vault_lifetime(const VaultResponse& response, int64_t poll_ns) {
    const auto json = model::json::parse_value(response.body).value_or(model::Value());
    const auto& data = response.key_value ? model::Value::default_instance() : member(json, "data");
    const auto& auth = member(json, "auth");
    const auto& wrapped = member(json, "wrap_info");
    const int64_t until_expiration = duration(data, "expiration") - response.received_at;

    VaultLifetime out;
    auto& secret = out.secret;
    secret.set_text(response.body);
    secret.set_lease_id(member(json, "lease_id").string_value());
    int64_t length = duration(json, "lease_duration");
    bool renewable = false;
    if (has_text(auth, "client_token")) {
        secret.set_auth_token(member(auth, "client_token").string_value());
        secret.set_child_token(!member(auth, "orphan").bool_value());
        length = duration(auth, "lease_duration");
        renewable = member(auth, "renewable").bool_value();
    } else if (has_text(wrapped, "token")) {
        length = duration(wrapped, "ttl");
    } else if (response.write && until_expiration > 0) {  // a certificate
        length = until_expiration;
    } else if (!secret.lease_id().empty()) {
        renewable = member(json, "renewable").bool_value();
    } else if (has_text(data, "secret_id")) {  // AppRole
        length = duration(data, "secret_id_ttl");
    } else if (has_text(data, "token") && duration(data, "ttl") > 0) {  // an OIDC identity token
        length = duration(data, "ttl");
    } else if (duration(data, "rotation_period") > 0 ||
               has_text(data, "rotation_schedule")) {  // a static role
        secret.set_polled(true);
        length = duration(data, "ttl") + kSecond;  // read the secret again just after Vault rotates it
        out.repeatable = true;
    } else {
        secret.set_polled(true);
        length = length > 0 ? std::min(length, poll_ns) : poll_ns;
        out.repeatable = response.key_value && !response.write;
    }
    *secret.mutable_lease() = make_lease(response.received_at, length, renewable);
    secret.set_first_length(length);
    return out;
}

int64_t refresh_at(const client::HeldAnswer& secret) {
    return secret.polled() ? end_of(secret.lease()) : renewal_time(secret.lease());
}

}  // namespace drover::agent
