// SPDX-License-Identifier: Apache-2.0
#include "jobspec/protective_settings.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "jobspec/agent_config.h"
#include "jobspec/client_options.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

agentconfig::AgentConfig parse_layer(const std::string& text) {
    agentconfig::AgentConfig config;
    EXPECT_TRUE(parse_agent_config(text, "agent.hcl", config)) << text;
    return config;
}

agentconfig::AgentConfig over_defaults(const std::string& text) {
    auto config = dev_agent_config();
    merge_agent_config(config, parse_layer(text));
    normalize_list_options(*config.mutable_client());
    complete_plugin_blocks(config);
    return config;
}

TEST(ProtectiveSettings, ALaterFileMustNotDisableOne) {
    for (const std::string key :
         {"acl.enabled", "audit.enabled", "tls.http", "tls.rpc", "tls.verify_server_hostname",
          "tls.verify_https_client", "client.disable_remote_exec", "client.default_ineligible"}) {
        ProtectiveSwitches switches;
        const auto set = [&](const std::string& file, bool value) {
            switches.add(file, parse_layer(fmt::format("{} = {} }}", replace_all(key, ".", " { "), value)));
            switches.add("empty.hcl", parse_layer(""));
            return join(switches.conflicts(), "\n");
        };
        EXPECT_EQ(set("a.hcl", false), "");
        EXPECT_EQ(set("b.hcl", true), "");
        EXPECT_EQ(set("c.hcl", false),
                  key + " is true in b.hcl, but c.hcl turns it off; remove one of the two settings");
        EXPECT_EQ(set("d.hcl", true), "");
    }
}

TEST(ProtectiveSettings, OlderListNamesApply) {
    const auto config = over_defaults(R"(client { options {
        "driver.whitelist" = "exec, docker"
        "fingerprint.whitelist" = "cpu"
        "user.blacklist" = "daemon"
        "user.denylist" = "root, bin"
        "env.blacklist" = ""
        "docker.caps.whitelist" = "CHOWN, KILL"
    } })");
    const auto& options = config.client().options();
    EXPECT_EQ(options.at("driver.allowlist"), "docker,exec");
    EXPECT_EQ(options.at("fingerprint.allowlist"), "cpu");
    EXPECT_EQ(options.at("user.denylist"), "bin,daemon,root");
    EXPECT_EQ(options.at("env.denylist"), "");
    ASSERT_EQ(config.plugin(1).name(), "docker");
    EXPECT_EQ(config.plugin(1).config().fields().at("allow_caps").list_value().ShortDebugString(),
              R"(values { string_value: "CHOWN" } values { string_value: "KILL" })");
    EXPECT_EQ(join(idle_keys(config, true), " "), "");
    EXPECT_EQ(join(unenforced_settings(config), "\n"), "");
}

TEST(ProtectiveSettings, WhatCannotBeEnforcedIsReported) {
    const std::pair<const char*, const char*> cases[] = {
        {R"(sentinel { import "x" { path = "/x" } })", "sentinel:"},
        {R"(vault { allow_unauthenticated = false })", "vault.allow_unauthenticated"},
        {R"(vault { task_token_ttl = "1h" })", "vault.task_token_ttl"},
        {R"(consul { allow_unauthenticated = false })", "consul.allow_unauthenticated"},
        {R"(server { job_max_source_size = "none" })", "job_max_source_size"},
        {R"(client { options { "docker.tls.ca" = "/ca.pem" } })", "does not use TLS"},
        {R"(client { options { "users.blacklist" = "root" } })", "no such list"},
        {R"(client { options { "docker.caps.allowlist" = "" } })", "is empty"},
        {R"(client { options { "driver.whitelist" = "a" "driver.allowlist" = "a,b" } })", "overrides it"},
        {R"(ui { content_security_policy { image_src = ["*"] } })", "unknown key"},
        {R"(ui { content_security_policy { img_src = "*" } })", "expected a list"},
        {R"(ui { content_security_policy { img_src = ["a; b"] } })", "expected a list"},
        {R"(ui { content_security_policy { img_src = ["a\nb"] } })", "expected a list"},
    };
    for (const auto& [text, expected] : cases) {
        const auto config = over_defaults(text);
        const auto problems = unenforced_settings(config);
        ASSERT_EQ(problems.size(), 1u) << text;
        EXPECT_NE(problems[0].find(expected), std::string::npos) << problems[0];
        EXPECT_TRUE(read_ui_policy(config).sources.empty());
    }
}

TEST(ProtectiveSettings, IgnoredKeysThatRestrictNothingAreAccepted) {
    const auto config = over_defaults(R"(
        vault { allow_unauthenticated = true }
        consul { namespace = "default" }
        client { options { "docker.privileged.enabled" = "true" } })");
    EXPECT_EQ(join(unenforced_settings(config), "\n"), "");
}

}  // namespace
}  // namespace drover::jobspec
