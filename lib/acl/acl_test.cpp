// SPDX-License-Identifier: Apache-2.0
// Goal: a policy means here what it means to Nomad's users. Method: policies as text, and questions with
// their answers beside them.
#include <gtest/gtest.h>

#include "acl/permissions.h"
#include "acl/policy_parser.h"
#include "proto/model/access.pb.h"

namespace drover::acl {
namespace {

Permissions rights_of(const std::vector<std::string>& policies) {
    Permissions out;
    for (const auto& text : policies) {
        const auto rules = parse_policy(text, "policy");
        EXPECT_TRUE(rules) << rules.error().message();
        if (rules) out.add(*rules);
    }
    return out;
}

bool may(const Permissions& rights, std::string_view need, std::string_view name = "default") {
    const auto parsed = RequiredCapability::parse(need);
    EXPECT_TRUE(parsed) << need;
    return parsed && rights.may(*parsed, name);
}

std::string mistake(const std::string& text) {
    const auto rules = parse_policy(text, "dev.hcl");
    return rules ? "" : rules.error().message();
}

TEST(Permissions, LevelsStandForCapabilities) {
    const auto read = rights_of({R"(namespace "default" { policy = "read" })"});
    EXPECT_TRUE(may(read, "read-job"));
    EXPECT_TRUE(may(read, "submit-job|read-job"));
    EXPECT_FALSE(may(read, "submit-job|register-job"));
    EXPECT_FALSE(may(read, "read-logs"));
    EXPECT_FALSE(may(read, "read-job", "other"));
    const auto write = rights_of({R"(namespace "default" { policy = "write" })"});
    EXPECT_TRUE(may(write, "submit-job"));
    EXPECT_TRUE(may(write, "alloc-exec"));
    EXPECT_FALSE(may(write, "alloc-node-exec"));
    const auto scale = rights_of({R"(namespace "default" { policy = "scale" })"});
    EXPECT_TRUE(may(scale, "scale-job"));
    EXPECT_FALSE(may(scale, "list-jobs"));
    EXPECT_FALSE(may(write, "management"));
    EXPECT_TRUE(may(Permissions(true), "management"));
    EXPECT_TRUE(may(Permissions(), "open"));
    EXPECT_FALSE(may(Permissions(), "read-job"));
}

TEST(Permissions, PoliciesAddUpAndDenyStays) {
    const auto both = rights_of({R"(namespace "default" { policy = "read" })",
                                 R"(namespace "default" { capabilities = ["submit-job"] })"});
    EXPECT_TRUE(may(both, "read-job"));
    EXPECT_TRUE(may(both, "submit-job"));
    for (const char* deny : {R"(namespace "default" { policy = "deny" })",
                             R"(namespace "default" { capabilities = ["deny", "read-job"] })"}) {
        EXPECT_FALSE(may(rights_of({deny, R"(namespace "default" { policy = "write" })"}), "read-job"));
        EXPECT_FALSE(may(rights_of({R"(namespace "default" { policy = "write" })", deny}), "read-job"));
    }
}

TEST(Permissions, TheClosestNameCountsAlone) {
    const auto rights = rights_of({R"(
        namespace "*" { policy = "deny" }
        namespace "team-*" { policy = "read" }
        namespace "team-a*" { capabilities = ["list-jobs"] }
        namespace "team-b" { policy = "write" }
        namespace "*-x" { policy = "write" })"});
    EXPECT_FALSE(may(rights, "read-job"));
    EXPECT_TRUE(may(rights, "read-job", "team-c"));
    EXPECT_FALSE(may(rights, "read-job", "team-a1"));
    EXPECT_TRUE(may(rights, "list-jobs", "team-a1"));
    EXPECT_TRUE(may(rights, "submit-job", "team-b"));
    EXPECT_TRUE(may(rights, "submit-job", "prod-x"));
    EXPECT_TRUE(rights.may_in_any_namespace(*RequiredCapability::parse("submit-job")));
    EXPECT_FALSE(rights.may_in_any_namespace(*RequiredCapability::parse("alloc-node-exec")));
    EXPECT_TRUE(rights.may_see_namespace("team-a1"));
    EXPECT_FALSE(rights.may_see_namespace("default"));
}

TEST(Permissions, LevelsOfTheRest) {
    const auto rights = rights_of(
        {R"(agent { policy = "read" } node { policy = "write" } quota { policy = "deny" } plugin { policy = "read" }
            operator { policy = "deny" capabilities = ["snapshot-save"] })",
         R"(quota { policy = "write" } operator { policy = "write" })"});
    EXPECT_TRUE(may(rights, "agent:read"));
    EXPECT_FALSE(may(rights, "agent:write"));
    EXPECT_TRUE(may(rights, "node:read"));
    EXPECT_TRUE(may(rights, "node:write"));
    EXPECT_FALSE(may(rights, "quota:read"));
    EXPECT_TRUE(may(rights, "plugin:list"));
    EXPECT_FALSE(may(rights, "operator:read"));
    EXPECT_TRUE(may(rights, "operator:snapshot-save"));
    // Nomad accepts it, and it grants nothing there either.
    EXPECT_FALSE(may(rights_of({R"(plugin { policy = "write" })"}), "plugin:list"));
}

TEST(Permissions, VariablesHaveRulesOfTheirOwn) {
    const auto list = *capability(Scope::Variables, "list");
    const auto read = *capability(Scope::Variables, "read");
    const auto write = *capability(Scope::Variables, "write");
    auto rights = rights_of({R"(
        namespace "default" {
          policy = "write"
          variables {
            path "app/*" { capabilities = ["read"] }
            path "app/secret" { capabilities = ["deny"] }
            path "app/db" { capabilities = ["write"] }
          }
        }
        namespace "team-*" { variables { path "x" { capabilities = ["list"] } } })"});
    EXPECT_TRUE(rights.may_use_variable(read, "default", "app/web"));
    EXPECT_TRUE(rights.may_use_variable(list, "default", "app/web"));
    EXPECT_FALSE(rights.may_use_variable(write, "default", "app/web"));
    EXPECT_FALSE(rights.may_use_variable(read, "default", "app/secret"));
    EXPECT_TRUE(rights.may_use_variable(write, "default", "app/db"));
    EXPECT_FALSE(rights.may_use_variable(read, "default", "app/db"));
    EXPECT_FALSE(rights.may_use_variable(read, "default", "other"));
    EXPECT_TRUE(rights.may_use_variable(list, "team-1", "x"));
    EXPECT_FALSE(rights.may_use_variable(list, "team-1", std::string(600, 'x')));

    rights.add_own_variable("default", "nomad/jobs/web");
    rights.add_own_variable("default", "app/secret");
    EXPECT_TRUE(rights.may_use_variable(read, "default", "nomad/jobs/web"));
    EXPECT_FALSE(rights.may_use_variable(write, "default", "nomad/jobs/web"));
    EXPECT_FALSE(rights.may_use_variable(read, "default", "app/secret"));
}

TEST(PolicyText, SaysWhereAMistakeIs) {
    EXPECT_EQ(mistake(""), "");
    EXPECT_EQ(mistake(R"({"namespace": {"default": {"policy": "read"}}})"), "");
    const auto word = mistake("namespace \"default\" {\n  capabilities = [\"read-jobs\"]\n}");
    EXPECT_NE(word.find("dev.hcl:2,3"), std::string::npos) << word;
    EXPECT_NE(word.find("Did you mean \"read-job\"?"), std::string::npos) << word;
    EXPECT_NE(mistake("node { policy = \"all\" }").find("deny, read, scale, write"), std::string::npos);
    EXPECT_NE(mistake("namespace \"a b\" { policy = \"read\" }").find("dev.hcl:1"), std::string::npos);
    EXPECT_NE(mistake("nodes { policy = \"read\" }").find("nodes"), std::string::npos);
    EXPECT_NE(mistake("agent { policy = \"read\" }\nagent { policy = \"read\" }"), "");
    EXPECT_NE(mistake(R"(namespace "a" { variables { path "/x" { capabilities = ["read"] } } })"), "");
    EXPECT_NE(mistake(R"(namespace "a" { variables { path "x" { capabilities = ["submit-job"] } } })"), "");
}

TEST(PolicyText, EachRightOfAnRpcIsKnown) {
    for (const char* text :
         {"submit-job|register-job", "client|read-job", "each", "variables:list", "operator:write"})
        EXPECT_TRUE(RequiredCapability::parse(text)) << text;
    for (const char* text : {"", "submit", "node:submit-job", "read-job|node:read", "x:read"})
        EXPECT_FALSE(RequiredCapability::parse(text)) << text;
}

}  // namespace
}  // namespace drover::acl
