// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/secret_values.h"

#include <gtest/gtest.h>

#include "base/strings.h"

namespace drover::agent {
namespace {

TEST(SecretValues, ExcludeMetadata) {
    using Kind = templates::Dependency::Kind;
    const auto values = [](Kind kind, const std::string& json) {
        return join(secret_values({.kind = kind}, {templates::DependencyData::State::Present, json}), " ");
    };
    EXPECT_EQ(values(Kind::Variable, R"({"Path":"p","Items":{"k":"b","l":"a"}})"), "a b");
    EXPECT_EQ(values(Kind::VaultSecret, R"({"data":{"pin":1234,"data":{"k":["a",true]}}})"), "1234 a");
    EXPECT_EQ(values(Kind::VaultSecret, R"({"data":{"data":{"k":"a"},"metadata":{"version":1}}})"), "a");
    EXPECT_EQ(values(Kind::VaultSecret, R"({"auth":{"client_token":"a","policies":["default"]}})"), "a");
    EXPECT_EQ(values(Kind::ConsulCaLeaf, R"({"Service":"web","PrivateKeyPEM":"a"})"), "a");
    EXPECT_EQ(values(Kind::ConsulKey, R"({"Items":{"k":"a"}})"), "");
}

}  // namespace
}  // namespace drover::agent
