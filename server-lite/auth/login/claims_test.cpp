// SPDX-License-Identifier: Apache-2.0
// Tests that binding rules decide a login's token for any claims, and that replication to another region
// leaves its local tokens alone.
#include "server-lite/auth/login/claims.h"

#include <gtest/gtest.h>

#include "proto/cluster/replication.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/leader/region_replicator.h"

namespace drover::server {
namespace {

class Logins : public ::testing::Test {
 protected:
    Logins() {
        method_.set_name("ci");
        method_.set_type("JWT");
        method_.set_token_name_format("${auth_method_type} ${value.who}!");
        auto& config = *method_.mutable_config();
        (*config.mutable_claim_mappings())["who"] = "who";
        (*config.mutable_claim_mappings())["/deep/er"] = "deep";
        (*config.mutable_list_claim_mappings())["groups"] = "groups";
        cmd::Command command;
        for (const char* name : {"look", "team-a"})
            command.mutable_access_change()->add_policies()->set_name(name);
        auto& role = *command.mutable_access_change()->add_roles();
        role.set_id("r1");
        role.set_name("staff");
        apply(std::move(command));
    }
    void apply(cmd::Command command) {
        Changes changes;
        ASSERT_TRUE(apply_command(state_, state_.index + 1, std::move(command), changes));
    }
    void rule(const std::string& selector, const std::string& kind, const std::string& name) {
        cmd::Command command;
        auto& rule = *command.mutable_login_change()->add_binding_rules();
        rule.set_id(fmt::format("rule{}", state_.index));
        rule.set_auth_method("ci");
        rule.set_selector(selector);
        rule.set_bind_type(kind);
        rule.set_bind_name(name);
        apply(std::move(command));
    }
    // Returns "type policies roles", or the error message.
    std::string gets(const char* claims) {
        const auto mapped = mapped_claims(method_.config(), jwt::Claims::parse(claims));
        if (!mapped) return mapped.error().message();
        const auto token = token_of_login(state_, method_, *mapped);
        if (!token) return token.error().message();
        std::string out = token->type();
        for (const auto& policy : token->policies()) out += " " + policy;
        for (const auto& role : token->roles()) out += " " + role.id();
        return out;
    }

    State state_;
    model::ACLAuthMethod method_;
};

TEST_F(Logins, FollowTheBindingRules) {
    EXPECT_EQ(gets("{}"), "no role or policy bindings matched");
    rule("staff in list.groups", "role", "staff");
    rule("value.who == \"Ann\" and value.deep == 7", "policy", "look");
    rule("", "policy", "team-${value.who}");
    rule("boss in list.groups", "management", "");
    EXPECT_EQ(gets(R"({"groups": ["staff", 1]})"), "client r1");
    EXPECT_TRUE(
        gets(R"({"groups": ["staff", {"x": 1}]})").starts_with("the claim \"groups\" has a value of type"));
    EXPECT_TRUE(gets(R"({"who": {"a": 1}})").starts_with("the claim \"who\" has a value of type object"));
    EXPECT_EQ(gets(R"({"groups": "staff"})"), "client r1");
    EXPECT_EQ(gets(R"({"who": "Ann", "deep": {"er": 7}})"), "client look");
    EXPECT_EQ(gets(R"({"who": "A"})"), "client team-a");  // bind names are lowercased, and must exist
    EXPECT_EQ(gets(R"({"who": ["A"], "groups": null})"), "no role or policy bindings matched");
    EXPECT_EQ(gets(R"({"who": "A", "groups": ["boss"]})"), "management");
}

TEST_F(Logins, TokenNamesInterpolateClaims) {
    rule("", "management", "");
    const auto name = [&](const std::string& who) {
        return token_of_login(state_, method_, *mapped_claims(method_.config(), {{"who", who}}))->name();
    };
    EXPECT_EQ(name("${value.who} <b>"), "JWT ${value.who} <b>!");
    EXPECT_EQ(name(std::string(251, 'x') + "ä"), "JWT " + std::string(251, 'x'));  // no split character
    EXPECT_TRUE(check_placeholders("${value.x}-${auth_method_name}", true));
    EXPECT_FALSE(check_placeholders("${auth_method_name}", false));
    EXPECT_FALSE(check_placeholders("${user}", true));
    EXPECT_FALSE(check_selector("claims.x == 1"));
}

TEST_F(Logins, AreCopiedToOtherRegions) {
    rule("", "management", "");
    cmd::Command local;
    for (const auto& [accessor, global] : {std::pair("own", false), {"gone", true}, {"stays", true}}) {
        auto& token = *local.mutable_access_change()->add_tokens();
        token.set_accessor_id(accessor);
        token.set_secret_id(accessor);
        token.set_global(global);
    }
    apply(std::move(local));

    cluster::ReplicationResponse response;
    response.set_access_control(true);
    response.add_namespaces()->set_name("default");
    response.add_namespaces()->set_name("shop");
    response.mutable_namespaces(1)->set_quota("small");
    response.add_quotas()->set_name("small");
    response.add_same_tokens("stays");
    response.add_policies()->set_name("look");
    response.add_policies()->set_name("new");
    auto& method = *response.add_auth_methods() = method_;
    method.set_modify_index(99);
    for (int round = 0; round < 2; ++round) {
        const auto commands = replication_commands(state_, response);
        ASSERT_TRUE(commands);
        EXPECT_EQ(commands->empty(), round == 1);  // nothing is left to copy in the second round
        for (const auto& command : *commands) apply(command);
    }
    EXPECT_TRUE(state_.access_policies.get("new") && !state_.access_policies.get("team-a"));
    EXPECT_TRUE(state_.namespaces.get("shop") && state_.quotas.get("small"));
    EXPECT_TRUE(state_.auth_methods.get("ci") && state_.binding_rules.size() == 0);
    EXPECT_TRUE(state_.access_tokens.get("own") && state_.access_tokens.get("stays"));
    EXPECT_FALSE(state_.access_tokens.get("gone"));
    response.add_same_tokens("never heard of");
    EXPECT_FALSE(replication_commands(state_, response));
}

}  // namespace
}  // namespace drover::server
