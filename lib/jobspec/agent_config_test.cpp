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
    ASSERT_TRUE(parse_agent_config(
        "enable_syslog = true\nlog_include_location = false\n"
        "telemetry {\n  collection_interval = \"1s\"\n  prometheus_metrics = true\n"
        "  statsd_address = \"10.0.0.1:8125\"\n}\n"
        "consul {\n  address = \"127.0.0.1:8500\"\n  server_auto_join = true\n}\n"
        "server {\n  enabled = true\n  upgrade_version = \"abc\"\n  raft_multiplier = 1\n}\n"
        "client {\n  server_join {\n    retry_join = [\"a\"]\n    retry_max = 3\n  }\n}\n",
        "agent.hcl", config));
    for (bool dev : {false, true}) {
        AgentConfig whole = dev ? dev_agent_config() : default_agent_config();
        EXPECT_EQ(idle_keys(whole, dev), std::vector<std::string>());
        merge_agent_config(whole, config);
        EXPECT_EQ(join(idle_keys(whole, dev), " "),
                  "enable_syslog server.upgrade_version client.server_join.retry_max "
                  "telemetry.statsd_address consul.server_auto_join");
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

    AgentConfig config;
    ASSERT_TRUE(
        parse_agent_config("client { options = { docker.privileged.enabled = \"true\", env.blacklist = \"A\","
                           " env.denylist = \"A\" } }",
                           "agent.hcl", config));
    AgentConfig whole = default_agent_config();
    merge_agent_config(whole, config);
    EXPECT_EQ(join(idle_keys(whole, false), " "), "client.options.docker.privileged.enabled");
}

// The table of docs/operating/agent.md: | block | `key` default, `other`... |
TEST(AgentConfig, KeysThatDoSomethingAreInTheDocs) {
    const auto page = read_file("docs/operating/agent.md");
    ASSERT_TRUE(page) << page.error().message();
    std::vector<std::string> shown;
    auto quoted = [](const std::string& cell) {
        std::vector<std::string> words, parts = split(cell, '`');
        for (size_t i = 1; i < parts.size(); i += 2) words.push_back(parts[i]);
        return words;
    };
    const size_t table = page->find("## Keys that do something");
    ASSERT_NE(table, std::string::npos);
    for (const std::string& line : split(page->substr(table, page->find("\n## ", table + 1) - table), '\n')) {
        const auto cells = split(line, '|');
        if (!starts_with(line, "|") || cells.size() < 3) continue;
        const auto block = quoted(cells[1]), keys = quoted(cells[2]);
        for (const std::string& key : keys) shown.push_back(block.empty() ? key : block[0] + "." + key);
        if (keys.empty() && !block.empty()) shown.push_back(block[0]);
    }
    auto working = working_keys();
    std::sort(working.begin(), working.end());
    std::sort(shown.begin(), shown.end());
    EXPECT_EQ(join(shown, "\n"), join(working, "\n"));
}

}  // namespace
}  // namespace drover::jobspec

int main(int argc, char** argv) {
    drover::testing::golden_init(&argc, argv);
    ::testing::InitGoogleTest(&argc, argv);
    return RUN_ALL_TESTS();
}
