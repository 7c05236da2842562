// SPDX-License-Identifier: Apache-2.0
// Configurations and results, and calls of plugins: scripts that write down how they were called.
#include "agent/network/cni.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/files.h"

namespace drover::agent::cni {
namespace {

class CniTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-cni-XXXXXX";
        dir_ = ::mkdtemp(name);
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    void plugin(const std::string& name, const std::string& script) {
        ASSERT_TRUE(write_file(dir_ + "/" + name, "#!/bin/sh\ncd " + dir_ + "\n" + script, 0755));
    }
    std::string text(const std::string& name) { return read_file(dir_ + "/" + name).value_or("(none)"); }
    Runner runner(int64_t call_ns = 20 * kSecond) { return Runner({"/nosuch", dir_}, call_ns); }

    std::string dir_;
};

TEST_F(CniTest, ConfigurationsByName) {
    ASSERT_TRUE(write_file(dir_ + "/10-a.conflist",
                           R"({"cniVersion":"0.4.0","name":"a","plugins":[{"type":"x"},{"type":"y"}]})"));
    ASSERT_TRUE(write_file(dir_ + "/20-b.conf", R"({"cniVersion":"1.0.0","name":"b","type":"z"})"));
    ASSERT_TRUE(write_file(dir_ + "/30-broken.conflist", "{"));
    ASSERT_TRUE(write_file(dir_ + "/40-evil.conf", R"({"name":"e","type":"../../bin/sh"})"));
    ASSERT_TRUE(write_file(dir_ + "/notes.txt", R"({"name":"n","type":"z"})"));
    auto a = find_config(dir_, "a");
    ASSERT_TRUE(a);
    EXPECT_EQ(a->plugins.size(), 2u);
    EXPECT_EQ(find_config(dir_, "b")->plugins[0]["type"], "z");
    // Which of those that cannot be used it may have been is said.
    EXPECT_EQ(find_config(dir_, "n").error().message(),
              "no CNI configuration named \"n\" in " + dir_ + "; " + dir_ +
                  "/30-broken.conflist: a CNI configuration must be a JSON object; " + dir_ +
                  "/40-evil.conf: each plugin of CNI configuration \"e\" needs a \"type\"");
}

TEST_F(CniTest, CallsAsTheSpecificationSays) {
    plugin("one", R"(env | grep ^CNI_ | sort > one.$CNI_COMMAND; cat > one.$CNI_COMMAND.in; echo '{"a":1}')");
    plugin("two", R"(cat > two.$CNI_COMMAND.in; [ $CNI_COMMAND = DEL ] || echo '{"b":2}')");
    auto config = Config::parse(
        R"({"cniVersion":"0.4.0","name":"n","plugins":[{"type":"one","k":"v"},)"
        R"({"type":"two","capabilities":{"portMappings":true}}]})");
    ASSERT_TRUE(config);
    Attachment to;
    to.container_id = "id";
    to.netns = "/run/netns/x";
    to.args = {{"A", "1"}};
    to.ports = {{"", 8080, 80}};
    auto result = runner().add(*config, to);
    ASSERT_TRUE(result) << result.error().message();
    EXPECT_EQ(*result, Json::parse(R"({"b":2})"));
    EXPECT_EQ(text("one.ADD"),
              "CNI_ARGS=IgnoreUnknown=true;A=1\nCNI_COMMAND=ADD\nCNI_CONTAINERID=id\nCNI_IFNAME=eth0\n"
              "CNI_NETNS=/run/netns/x\nCNI_PATH=/nosuch:" +
                  dir_ + "\n");
    EXPECT_EQ(Json::parse(text("one.ADD.in")),
              Json::parse(R"({"cniVersion":"0.4.0","name":"n","type":"one","k":"v"})"));
    auto second = Json::parse(text("two.ADD.in"));
    EXPECT_EQ(second["prevResult"], Json::parse(R"({"a":1})"));
    EXPECT_EQ(second["runtimeConfig"],
              Json::parse(R"({"portMappings":[{"hostPort":8080,"containerPort":80,"protocol":"tcp"},)"
                          R"({"hostPort":8080,"containerPort":80,"protocol":"udp"}]})"));
    ASSERT_TRUE(runner().remove(*config, to, *result));
    EXPECT_EQ(Json::parse(text("one.DEL.in"))["prevResult"], *result);
}

TEST_F(CniTest, OfSeveralVersionsTheHighestThatAllSpeakIsUsed) {
    const auto speaks = [this](const std::string& name, const std::string& versions) {
        plugin(name, "cat > " + name + ".in; [ $CNI_COMMAND = VERSION ] || { echo {}; exit; }\n" +
                         R"(echo '{"cniVersion":"1.0.0","supportedVersions":[)" + versions + "]}'");
    };
    speaks("new", R"("0.3.1","0.4.0","1.0.0","1.1.0","9.0.0")");
    speaks("old", R"("0.3.1","0.4.0")");
    auto config =
        Config::parse(R"({"cniVersion":"1.0.0","cniVersions":["0.3.1","9.0.0","0.4.0","1.1.0"],"name":"n",)"
                      R"("plugins":[{"type":"new"}]})");
    ASSERT_TRUE(config);
    auto both = *config;
    ASSERT_TRUE(runner().settle_version(*config));
    EXPECT_EQ(config->version, "1.1.0");
    both.plugins.push_back({{"type", "old"}});
    ASSERT_TRUE(runner().settle_version(both));
    ASSERT_TRUE(runner().add(both, {.container_id = "id", .netns = "/x"}));
    for (const char* name : {"new.in", "old.in"})
        EXPECT_EQ(Json::parse(text(name))["cniVersion"], "0.4.0") << name;
    EXPECT_EQ(Config::parse(both.to_json().dump())->version, "0.4.0");  // as it is kept for the removal
    auto none = Config::parse(R"({"cniVersion":"1.0.0","cniVersions":["1.1.0"],"name":"n","type":"old"})");
    EXPECT_EQ(
        runner().settle_version(*none).error().message(),
        "CNI configuration \"n\" lists the versions 1.1.0, 1.0.0, and plugin \"old\" supports 0.3.1, 0.4.0; "
        "no version is supported by all of its plugins");
}

TEST_F(CniTest, AFailureUndoesWhatWasDoneAndSaysWhy) {
    plugin("one", "echo $CNI_COMMAND >> log; cat > /dev/null; echo {}");
    plugin("two", R"(echo two $CNI_COMMAND >> log; cat > /dev/null
[ $CNI_COMMAND = DEL ] && exit 0; echo '{"code":11,"msg":"no bridge","details":"none at all"}'; exit 1)");
    auto config =
        Config::parse(R"({"cniVersion":"0.4.0","name":"n","plugins":[{"type":"one"},{"type":"two"}]})");
    auto result = runner().add(*config, {.container_id = "id", .netns = "/x"});
    ASSERT_FALSE(result);
    EXPECT_EQ(result.error().message(), "plugin \"two\": no bridge; none at all");
    EXPECT_EQ(text("log"), "ADD\ntwo ADD\ntwo DEL\nDEL\n");
    auto missing = Config::parse(R"({"cniVersion":"0.4.0","name":"n","type":"three"})");
    EXPECT_EQ(runner().add(*missing, {.container_id = "id", .netns = "/x"}).error().message(),
              "CNI plugin \"three\" was not found in /nosuch:" + dir_);
    plugin("garbage", "echo hello");
    auto garbage = Config::parse(R"({"cniVersion":"0.4.0","name":"n","type":"garbage"})");
    EXPECT_EQ(runner().add(*garbage, {.container_id = "id", .netns = "/x"}).error().message(),
              "plugin \"garbage\" returned invalid JSON");
}

TEST_F(CniTest, APluginThatHangsIsKilledAndUndone) {
    plugin("one", "echo $CNI_COMMAND >> log; cat > /dev/null; echo {}");
    plugin("two", "echo two $CNI_COMMAND >> log; [ $CNI_COMMAND = DEL ] || sleep 1000");
    auto config =
        Config::parse(R"({"cniVersion":"0.4.0","name":"n","plugins":[{"type":"one"},{"type":"two"}]})");
    auto result = runner(2 * kSecond).add(*config, {.container_id = "id", .netns = "/x"});
    ASSERT_FALSE(result);
    EXPECT_EQ(result.error().message(), "plugin \"two\": " + dir_ + "/two: timed out after 2s");
    EXPECT_EQ(text("log"), "ADD\ntwo ADD\ntwo DEL\nDEL\n");
}

TEST(CniResult, TheFirstInterfaceInside) {
    auto address = address_of(Json::parse(R"({"interfaces":[{"name":"br0"},{"name":"veth1"},
        {"name":"eth0","sandbox":"/x"}],"ips":[{"interface":2,"address":"172.26.64.5/20"},
        {"interface":2,"address":"fd00::5/64"}],"dns":{"nameservers":["10.0.0.1"]}})"));
    EXPECT_EQ(address.interface, "eth0");
    EXPECT_EQ(address.ipv4, "172.26.64.5");
    EXPECT_EQ(address.ipv6, "fd00::5");
    EXPECT_EQ(address.dns_servers, std::vector<std::string>{"10.0.0.1"});
    EXPECT_EQ(address_of(Json()).ipv4, "");
    EXPECT_EQ(address_of(Json::parse(R"({"ips":[3],"interfaces":"x"})")).ipv4, "");
    EXPECT_EQ(address_of(Json::parse(R"({"ips":[{"interface":9,"address":"1.2.3.4/8"}]})")).ipv4, "1.2.3.4");
}

}  // namespace
}  // namespace drover::agent::cni
