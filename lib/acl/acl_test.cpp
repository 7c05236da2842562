// SPDX-License-Identifier: Apache-2.0
// Checks that policies grant the same permissions as they do in Nomad.
#include <gtest/gtest.h>

#include "acl/permissions.h"
#include "acl/policy_parser.h"
#include "proto/model/access.pb.h"

namespace drover::acl {
namespace {

Permissions permissions_of(const std::vector<std::string>& policies) {
    Permissions out;
    for (const auto& text : policies) {
        const auto rules = parse_policy(text, "policy");
        EXPECT_TRUE(rules) << rules.error().message();
        if (rules) out.add(*rules);
    }
    return out;
}

bool may(const Permissions& permissions, std::string_view required, std::string_view name = "default") {
    const auto parsed = RequiredCapability::parse(required);
    EXPECT_TRUE(parsed) << required;
    return parsed && permissions.may(*parsed, name);
}

std::string parse_error(const std::string& text) {
    const auto rules = parse_policy(text, "dev.hcl");
    return rules ? "" : rules.error().message();
}

TEST(Permissions, LevelsGrantCapabilities) {
    const auto read = permissions_of({R"(namespace "default" { policy = "read" })"});
    EXPECT_TRUE(may(read, "read-job"));
    EXPECT_TRUE(may(read, "submit-job|read-job"));
    EXPECT_FALSE(may(read, "submit-job|register-job"));
    EXPECT_FALSE(may(read, "read-logs"));
    EXPECT_FALSE(may(read, "read-job", "other"));
    const auto write = permissions_of({R"(namespace "default" { policy = "write" })"});
    EXPECT_TRUE(may(write, "submit-job"));
    EXPECT_TRUE(may(write, "alloc-exec"));
    EXPECT_FALSE(may(write, "alloc-node-exec"));
    const auto scale = permissions_of({R"(namespace "default" { policy = "scale" })"});
    EXPECT_TRUE(may(scale, "scale-job"));
    EXPECT_FALSE(may(scale, "list-jobs"));
    EXPECT_FALSE(may(write, "management"));
    EXPECT_TRUE(may(Permissions(true), "management"));
    EXPECT_TRUE(may(Permissions(), "open"));
    EXPECT_FALSE(may(Permissions(), "read-job"));
}

TEST(Permissions, PoliciesMergeAndDenyWins) {
    const auto both = permissions_of({R"(namespace "default" { policy = "read" })",
                                      R"(namespace "default" { capabilities = ["submit-job"] })"});
    EXPECT_TRUE(may(both, "read-job"));
    EXPECT_TRUE(may(both, "submit-job"));
    for (const char* deny : {R"(namespace "default" { policy = "deny" })",
                             R"(namespace "default" { capabilities = ["deny", "read-job"] })"}) {
        EXPECT_FALSE(may(permissions_of({deny, R"(namespace "default" { policy = "write" })"}), "read-job"));
        EXPECT_FALSE(may(permissions_of({R"(namespace "default" { policy = "write" })", deny}), "read-job"));
    }
}

TEST(Permissions, OnlyTheClosestMatchApplies) {
    const auto permissions = permissions_of({R"(
        namespace "*" { policy = "deny" }
        namespace "team-*" { policy = "read" }
        namespace "team-a*" { capabilities = ["list-jobs"] }
        namespace "team-b" { policy = "write" }
        namespace "*-x" { policy = "write" })"});
    EXPECT_FALSE(may(permissions, "read-job"));
    EXPECT_TRUE(may(permissions, "read-job", "team-c"));
    EXPECT_FALSE(may(permissions, "read-job", "team-a1"));
    EXPECT_TRUE(may(permissions, "list-jobs", "team-a1"));
    EXPECT_TRUE(may(permissions, "submit-job", "team-b"));
    EXPECT_TRUE(may(permissions, "submit-job", "prod-x"));
    EXPECT_TRUE(permissions.may_in_any_namespace(*RequiredCapability::parse("submit-job")));
    EXPECT_FALSE(permissions.may_in_any_namespace(*RequiredCapability::parse("alloc-node-exec")));
    EXPECT_TRUE(permissions.may_see_namespace("team-a1"));
    EXPECT_FALSE(permissions.may_see_namespace("default"));
}

TEST(Permissions, LevelsOfUnnamedScopes) {
    const auto permissions = permissions_of(
        {R"(agent { policy = "read" } node { policy = "write" } quota { policy = "deny" } plugin { policy = "read" }
            operator { policy = "deny" capabilities = ["snapshot-save"] })",
         R"(quota { policy = "write" } operator { policy = "write" })"});
    EXPECT_TRUE(may(permissions, "agent:read"));
    EXPECT_FALSE(may(permissions, "agent:write"));
    EXPECT_TRUE(may(permissions, "node:read"));
    EXPECT_TRUE(may(permissions, "node:write"));
    EXPECT_FALSE(may(permissions, "quota:read"));
    EXPECT_TRUE(may(permissions, "plugin:list"));
    EXPECT_FALSE(may(permissions, "operator:read"));
    EXPECT_TRUE(may(permissions, "operator:snapshot-save"));
    // As in Nomad, the plugin level "write" is accepted but grants nothing.
    EXPECT_FALSE(may(permissions_of({R"(plugin { policy = "write" })"}), "plugin:list"));
}

TEST(Permissions, VariablesUsePathRules) {
    const auto list = *capability(Scope::Variables, "list");
    const auto read = *capability(Scope::Variables, "read");
    const auto write = *capability(Scope::Variables, "write");
    auto permissions = permissions_of({R"(
        namespace "default" {
          policy = "write"
          variables {
            path "app/*" { capabilities = ["read"] }
            path "app/secret" { capabilities = ["deny"] }
            path "app/db" { capabilities = ["write"] }
          }
        }
        namespace "team-*" { variables { path "x" { capabilities = ["list"] } } })"});
    EXPECT_TRUE(permissions.may_use_variable(read, "default", "app/web"));
    EXPECT_TRUE(permissions.may_use_variable(list, "default", "app/web"));
    EXPECT_FALSE(permissions.may_use_variable(write, "default", "app/web"));
    EXPECT_FALSE(permissions.may_use_variable(read, "default", "app/secret"));
    EXPECT_TRUE(permissions.may_use_variable(write, "default", "app/db"));
    EXPECT_FALSE(permissions.may_use_variable(read, "default", "app/db"));
    EXPECT_FALSE(permissions.may_use_variable(read, "default", "other"));
    EXPECT_TRUE(permissions.may_use_variable(list, "team-1", "x"));
    EXPECT_FALSE(permissions.may_use_variable(list, "team-1", std::string(600, 'x')));

    permissions.add_own_variable("default", "nomad/jobs/web");
    permissions.add_own_variable("default", "app/secret");
    EXPECT_TRUE(permissions.may_use_variable(read, "default", "nomad/jobs/web"));
    EXPECT_FALSE(permissions.may_use_variable(write, "default", "nomad/jobs/web"));
    EXPECT_FALSE(permissions.may_use_variable(read, "default", "app/secret"));
}

TEST(PolicyParser, ReportsErrorLocations) {
    EXPECT_EQ(parse_error(""), "");
    EXPECT_EQ(parse_error(R"({"namespace": {"default": {"policy": "read"}}})"), "");
    const auto error = parse_error("namespace \"default\" {\n  capabilities = [\"read-jobs\"]\n}");
    EXPECT_NE(error.find("dev.hcl:2,3"), std::string::npos) << error;
    EXPECT_NE(error.find("Did you mean \"read-job\"?"), std::string::npos) << error;
    EXPECT_NE(parse_error("node { policy = \"all\" }").find("deny, read, scale, write"), std::string::npos);
    EXPECT_NE(parse_error("namespace \"a b\" { policy = \"read\" }").find("dev.hcl:1"), std::string::npos);
    EXPECT_NE(parse_error("nodes { policy = \"read\" }").find("nodes"), std::string::npos);
    EXPECT_NE(parse_error("agent { policy = \"read\" }\nagent { policy = \"read\" }"), "");
    EXPECT_NE(parse_error(R"(namespace "a" { variables { path "/x" { capabilities = ["read"] } } })"), "");
    EXPECT_NE(parse_error(R"(namespace "a" { variables { path "x" { capabilities = ["submit-job"] } } })"),
              "");
}

TEST(PolicyParser, ParsesRequiredCapabilities) {
    for (const char* text :
         {"submit-job|register-job", "client|read-job", "each", "variables:list", "operator:write"})
        EXPECT_TRUE(RequiredCapability::parse(text)) << text;
    for (const char* text : {"", "submit", "node:submit-job", "read-job|node:read", "x:read"})
        EXPECT_FALSE(RequiredCapability::parse(text)) << text;
}

}  // namespace
}  // namespace drover::acl
