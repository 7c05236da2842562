// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/vault_source.h"

#include <gtest/gtest.h>

#include "agent/integrations/common/lease.h"
#include "agent/integrations/vault/lifetime.h"

namespace drover::agent {
namespace {

using templates::Dependency;
using Kind = Dependency::Kind;

std::string asked(const Dependency& question, const std::string& mount, bool divided) {
    const auto request = vault_request(question, mount, divided);
    return fmt::format("{} {}{}{}", request.method, request.path, request.body.empty() ? "" : " ",
                       request.body);
}

// The path may be written with or without the part that version 2 of the key-value engine puts into it.
TEST(VaultSource, KnowsWhereEachQuestionIsAnswered) {
    EXPECT_EQ(asked({.kind = Kind::VaultSecret, .name = "kv/a b?version=2"}, "kv/", false),
              "GET /v1/kv/a%20b?version=2");
    EXPECT_EQ(asked({.kind = Kind::VaultSecret, .name = "secret/app/db"}, "secret/", true),
              "GET /v1/secret/data/app/db");
    EXPECT_EQ(asked({.kind = Kind::VaultSecret, .name = "secret/data/app"}, "secret/", true),
              "GET /v1/secret/data/app");
    EXPECT_EQ(asked({.kind = Kind::VaultSecrets, .name = "secret"}, "secret/", true),
              "GET /v1/secret/metadata/?list=true");
    EXPECT_EQ(asked({.kind = Kind::VaultSecrets, .name = "kv/app"}, "kv/", false),
              "GET /v1/kv/app?list=true");
    const std::vector<std::string> pairs = {"a=1=2", "b="};
    EXPECT_EQ(asked({.kind = Kind::VaultSecret, .name = "transit/x", .parameters = pairs}, "transit/", false),
              R"(PUT /v1/transit/x {"a":"1=2","b":""})");
    EXPECT_EQ(asked({.kind = Kind::VaultSecret, .name = "secret/x", .parameters = pairs}, "secret/", true),
              R"(PUT /v1/secret/data/x {"data":{"a":"1=2","b":""}})");
}

std::string lifetime(const std::string& body, bool write = false, bool key_value = false) {
    const auto [secret, repeatable] = vault_lifetime({body, write, key_value, 0}, 5 * kMinute);
    if (refresh_at(secret) == INT64_MAX) return "unlimited";
    return fmt::format("{} after {}{}{}", secret.lease().renewable() ? "renew" : "read",
                       refresh_at(secret) / kSecond, ends_with_token(secret) ? ", ends with token" : "",
                       repeatable ? ", not stored" : "");
}

TEST(VaultSource, DerivesTheLifetimeOfEachKindOfResponse) {
    EXPECT_EQ(lifetime(R"({"lease_id":"a","lease_duration":1000,"renewable":true})"),
              "renew after 500, ends with token");
    EXPECT_EQ(lifetime(R"({"auth":{"client_token":"t","lease_duration":1000,"renewable":true}})", true),
              "renew after 500, ends with token");
    EXPECT_EQ(lifetime(R"({"auth":{"client_token":"t","lease_duration":1000,"orphan":true}})", true),
              "read after 900");
    EXPECT_EQ(lifetime(R"({"wrap_info":{"token":"t","ttl":1000}})"), "read after 900");
    EXPECT_EQ(lifetime(R"({"data":{"expiration":1000}})", true), "read after 900");
    EXPECT_EQ(lifetime(R"({"data":{"secret_id":"s","secret_id_ttl":1000}})", true), "read after 900");
    EXPECT_EQ(lifetime(R"({"data":{"secret_id":"s","secret_id_ttl":0}})", true), "unlimited");
    EXPECT_EQ(lifetime(R"({"data":{"token":"t","ttl":1000}})"), "read after 900");
    EXPECT_EQ(lifetime(R"({"data":{"rotation_schedule":"0 * * * *","ttl":10}})"),
              "read after 11, not stored");
    EXPECT_EQ(lifetime(R"({"data":{"ciphertext":"c"}})", true), "read after 300");
    EXPECT_EQ(lifetime(R"({"lease_duration":9000,"data":{"secret_id":"s"}})", false, true),
              "read after 300, not stored");
}

}  // namespace
}  // namespace drover::agent
