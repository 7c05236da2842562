// SPDX-License-Identifier: Apache-2.0
// Goal: configuration files, as people who come from Nomad have them, become the agent's configuration; what
// is wrong is refused at its place. Method: tests/golden/agent_config/*.txt. Commands: `config` (what the
// text sets; `json`: as JSON), `merge` (files apart by "=== file" lines, merged in order), `check` (the text
// over the defaults, validated).
#include <gtest/gtest.h>

#include <google/protobuf/util/message_differencer.h>

#include "base/files.h"
#include "base/strings.h"
#include "jobspec/agent_config.h"
#include "proto/agent/config.pb.h"
#include "tests/support/golden.h"

namespace drover::jobspec {
namespace {

using agentconfig::AgentConfig;

// protobuf's text form: map entries come sorted.
std::string text_of(const AgentConfig& config) {
    return config.DebugString();
}

std::string merged(const std::string& input) {
    AgentConfig all;
    std::string name, text;
    std::string problems;
    auto take = [&] {
        AgentConfig one;
        if (name.empty()) return;
        Status status = parse_agent_config(text, name, one);
        if (!status) problems += status.error().message() + "\n";
        merge_agent_config(all, one);
        text.clear();
    };
    for (const std::string& line : split(input, '\n')) {
        if (starts_with(line, "=== ")) {
            take();
            name = line.substr(4);
        } else {
            text += line + "\n";
        }
    }
    take();
    return problems.empty() ? text_of(all) : problems;
}

std::string run(const testing::GoldenCase& golden) {
    if (golden.command == "merge") return merged(golden.input);
    bool json = !golden.arguments.empty() && golden.arguments[0] == "json";
    AgentConfig config;
    if (Status status = parse_agent_config(golden.input, json ? "agent.json" : "agent.hcl", config);
        !status) {
        return status.error().message();
    }
    if (golden.command == "config") return text_of(config);
    AgentConfig whole = default_agent_config();
    merge_agent_config(whole, config);
    Status status = validate_agent_config(whole, false);
    return status ? "ok" : status.error().message();
}

TEST(AgentConfig, TextInTextOut) {
    testing::run_golden_files("tests/golden/agent_config", run);
}

// A temporary directory that is gone at the end.
struct TemporaryDir {
    std::string path;
    TemporaryDir() {
        char name[] = "/tmp/drover-agent-config-XXXXXX";
        path = mkdtemp(name);
    }
    ~TemporaryDir() { static_cast<void>(remove_tree(path)); }
};

TEST(AgentConfig, DirectoriesAreReadInOrder) {
    TemporaryDir dir;
    ASSERT_TRUE(write_file(dir.path + "/b.hcl", "region = \"second\"\nclient {\n  servers = [\"b:1\"]\n}\n"));
    ASSERT_TRUE(
        write_file(dir.path + "/a.json", "{\"region\": \"first\", \"client\": {\"servers\": [\"a:1\"]}}"));
    ASSERT_TRUE(write_file(dir.path + "/.hidden.hcl", "nonsense"));
    ASSERT_TRUE(write_file(dir.path + "/c.hcl~", "nonsense"));
    ASSERT_TRUE(write_file(dir.path + "/notes.txt", "nonsense"));
    ASSERT_TRUE(make_dirs(dir.path + "/sub.hcl"));
    AgentConfig config;
    std::vector<std::string> files;
    Status status = load_agent_config(dir.path, config, files);
    ASSERT_TRUE(status) << status.error().message();
    EXPECT_EQ(files, (std::vector<std::string>{dir.path + "/a.json", dir.path + "/b.hcl"}));
    EXPECT_EQ(config.region(), "second");
    EXPECT_EQ(config.client().servers_size(), 2);
}

TEST(AgentConfig, PluginConfigsTellWhereTheyWereWritten) {
    char dir[] = "/tmp/drover-config-XXXXXX";
    ASSERT_NE(::mkdtemp(dir), nullptr);
    const std::string one = std::string(dir) + "/1.hcl", two = std::string(dir) + "/2.hcl";
    ASSERT_TRUE(write_file(
        one,
        "plugin \"x\" {\n  config {\n    a = 1\n    v {\n      p = 1\n    }\n    v {\n      p = 2\n"
        "    }\n  }\n}\n"));
    ASSERT_TRUE(write_file(two, "plugin \"x\" {\n  config {\n    a = 2\n  }\n}\n"));
    auto places = plugin_config_places({one, two, "/no/such/file"});
    EXPECT_EQ(places["x"], (ConfigPlaces{{"", two + ":2,3-9"},
                                         {"a", two + ":3,5-10"},
                                         {"v[0]", one + ":4,5-6"},
                                         {"v[0].p", one + ":5,7-12"},
                                         {"v[1]", one + ":7,5-6"},
                                         {"v[1].p", one + ":8,7-12"}}));
    EXPECT_TRUE(remove_tree(dir));
}

TEST(AgentConfig, AByteOrderMarkSaysNothing) {
    for (const char* name : {"agent.json", "agent"}) {
        AgentConfig config;
        auto status = parse_agent_config("\xEF\xBB\xBF{\"region\": \"west\"}", name, config);
        ASSERT_TRUE(status) << name << ": " << status.error().message();
        EXPECT_EQ(config.region(), "west");
    }
}

TEST(AgentConfig, ErrorsNameTheFile) {
    TemporaryDir dir;
    AgentConfig config;
    std::vector<std::string> files;
    Status missing = load_agent_config(dir.path + "/none.hcl", config, files);
    ASSERT_FALSE(missing);
    EXPECT_EQ(missing.error().code(), Code::NotFound);
    EXPECT_NE(missing.error().message().find(dir.path + "/none.hcl"), std::string::npos);
    ASSERT_TRUE(write_file(dir.path + "/a.hcl", "regon = \"x\"\n"));
    Status unknown = load_agent_config(dir.path, config, files);
    ASSERT_FALSE(unknown);
    EXPECT_EQ(unknown.error().message(),
              dir.path +
                  "/a.hcl:1,1-6: unexpected keys regon; \"regon\" is not an argument here. "
                  "Did you mean \"region\"?");
}

TEST(AgentConfig, LineEndsOfAFileAreNoPartOfItsTexts) {
    AgentConfig config;
    ASSERT_TRUE(parse_agent_config(
        "client {\r\n  meta {\r\n    a = <<EOF\r\none\r\ntwo\r\nEOF\r\n  }\r\n}\r\n", "agent.hcl", config));
    EXPECT_EQ(config.client().meta().at("a"), "one\ntwo\n");
}

TEST(AgentConfig, DevelopmentModeIsValid) {
    Status status = validate_agent_config(dev_agent_config(), true);
    EXPECT_TRUE(status) << status.error().message();
}

// Merging a configuration over nothing, or over itself, must not lose or double anything that is not a list.
TEST(AgentConfig, DefaultsSurviveMerging) {
    AgentConfig once = default_agent_config();
    AgentConfig twice = default_agent_config();
    merge_agent_config(twice, default_agent_config());
    EXPECT_TRUE(google::protobuf::util::MessageDifferencer::Equals(once, twice));
    AgentConfig empty;
    merge_agent_config(empty, once);
    EXPECT_TRUE(google::protobuf::util::MessageDifferencer::Equals(once, empty));
}

TEST(AgentConfig, KeysThatDoNothingAreNamed) {
    AgentConfig config;
    ASSERT_TRUE(
        parse_agent_config("telemetry {\n  collection_interval = \"1s\"\n  prometheus_metrics = true\n"
                           "  circonus_api_app = \"a\"\n}\n"
                           "consul {\n  address = \"127.0.0.1:8500\"\n  enabled = true\n}\n"
                           "server {\n  enabled = true\n  license_path = \"abc\"\n  raft_protocol = 3\n}\n"
                           "client {\n  server_join {\n    retry_join = [\"a\"]\n    retry_max = 3\n  }\n}\n",
                           "agent.hcl", config));
    for (bool dev : {false, true}) {
        AgentConfig whole = dev ? dev_agent_config() : default_agent_config();
        EXPECT_EQ(idle_keys(whole, dev), std::vector<std::string>());
        merge_agent_config(whole, config);
        EXPECT_EQ(join(idle_keys(whole, dev), " "),
                  "server.license_path "
                  "telemetry.circonus_api_app consul.enabled");
    }
}

TEST(AgentConfig, OptionsOfDriversAreInTheirPluginBlocks) {
    const auto block = [](const std::string& text, const std::string& driver) {
        AgentConfig config;
        EXPECT_TRUE(parse_agent_config(text, "agent.hcl", config));
        EXPECT_EQ(join(idle_keys(config, false), " ").find("volumes"), std::string::npos);
        complete_plugin_blocks(config);
        for (const auto& plugin : config.plugin())
            if (plugin.name() == driver) return plugin.config().ShortDebugString();
        return std::string("none");
    };
    const std::string on =
        "client { options = { docker.volumes.enabled = \"true\", driver.raw_exec.enable = \"1\" } }\n";
    const std::string enabled = "fields { key: \"enabled\" value { bool_value: true } }";
    const std::string volumes = "fields { key: \"volumes\" value { ";
    EXPECT_EQ(block(on, "raw_exec"), enabled);
    EXPECT_EQ(block(on, "docker"), volumes + "map_value { " + enabled + " } } }");
    EXPECT_EQ(block(on, "exec"), "none");
    const auto docker = [](const std::string& in) {
        return "plugin \"docker\" {\n config {\n" + in + "\n}\n}\n";
    };
    EXPECT_EQ(block(on + docker("volumes {\n selinuxlabel = \"z\"\n}"), "docker"),
              volumes + "list_value { values { map_value { " + enabled +
                  " fields { key: \"selinuxlabel\" value { string_value: \"z\" } } } } } } }");
    EXPECT_EQ(block(on + docker("volumes {\n enabled = false\n}"), "docker").find("true"), std::string::npos);
    EXPECT_EQ(block(on + docker("volumes = 7"), "docker"), volumes + "int_value: 7 } }");
    const auto option = [&](const std::string& line) {
        return block("client { options { " + line + " } }", "docker");
    };
    EXPECT_EQ(option(R"(docker.privileged.enabled = "true")"),
              R"(fields { key: "allow_privileged" value { bool_value: true } })");
    EXPECT_EQ(option(R"(docker.auth.config = "/a")"),
              R"(fields { key: "auth" value { map_value { )"
              R"(fields { key: "config" value { string_value: "/a" } } } } })");
    EXPECT_EQ(option(R"(docker.cleanup.image = "false")"),
              R"(fields { key: "gc" value { map_value { )"
              R"(fields { key: "image" value { bool_value: false } } } } })");

    AgentConfig config;
    ASSERT_TRUE(
        parse_agent_config("client { options = { docker.unknown.enabled = \"true\", env.blacklist = \"A\","
                           " env.denylist = \"A\" } }",
                           "agent.hcl", config));
    AgentConfig whole = default_agent_config();
    merge_agent_config(whole, config);
    EXPECT_EQ(join(idle_keys(whole, false), " "), "client.options.docker.unknown.enabled");
}

std::string unsupported_keys_in(const std::string& text) {
    AgentConfig file, merged = default_agent_config();
    EXPECT_TRUE(parse_agent_config(text, "agent.hcl", file)) << text;
    merge_agent_config(merged, file);
    return join(idle_keys(merged, false), " ");
}

TEST(AgentConfig, SupportedKeysCauseNoWarning) {
    for (const char* text : {
             "server { raft_snapshot_threshold = 100 }",
             R"(client { options { docker.privileged.enabled = "true" } })",
             "server { raft_trailing_logs = 100 }",
             "server { default_scheduler_config { preemption_config { service_scheduler_enabled = true } } }",
             R"(client { template { function_blacklist = ["env"] } })",
         })
        EXPECT_EQ(unsupported_keys_in(text), "") << text;
}

TEST(AgentConfig, SupportOfAKeyCanDependOnItsBlock) {
    EXPECT_EQ(unsupported_keys_in(R"(vault { default_identity { extra_claims { a = "b" } } })"), "");
    EXPECT_EQ(unsupported_keys_in(R"(consul { service_identity { env = true } })"),
              "consul.service_identity.env");
}

TEST(AgentConfig, AnUnsupportedBlockIsReportedAsAWhole) {
    EXPECT_EQ(unsupported_keys_in("rpc { accept_backlog = 1 }"), "rpc");
}

}  // namespace
}  // namespace drover::jobspec

int main(int argc, char** argv) {
    drover::testing::golden_init(&argc, argv);
    ::testing::InitGoogleTest(&argc, argv);
    return RUN_ALL_TESTS();
}
