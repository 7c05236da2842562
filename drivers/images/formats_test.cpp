// SPDX-License-Identifier: Apache-2.0
// Tests the rules of a pull that need no registry.
#include <gtest/gtest.h>

#include <filesystem>

#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "drivers/images/challenge.h"
#include "drivers/images/manifest.h"
#include "drivers/images/registries_conf.h"
#include "drivers/images/signature_policy.h"

namespace drover::drivers::images {
namespace {

ImageRef qualified(const std::string& name) {
    return fully_qualified(parse_image(name).value());
}

TEST(Challenges, QuotedValuesMayContainDelimiters) {
    const auto found = parse_challenges(
        R"(Basic realm=x, BEARER Realm="https://a/t?b=c",scope="repository:a:pull,push" , error = "\"q\"")");
    ASSERT_EQ(found.size(), 2U);
    EXPECT_EQ(found[0].scheme, "basic");
    EXPECT_EQ(found[1].scheme, "bearer");
    const std::map<std::string, std::string> expected{
        {"realm", "https://a/t?b=c"}, {"scope", "repository:a:pull,push"}, {"error", "\"q\""}};
    EXPECT_EQ(found[1].parameters, expected);
}

TEST(Index, TheNodesPlatformPrecedesEntriesWithoutOne) {
    const std::string native = node_platform().substr(node_platform().find('/') + 1);
    const auto entry = [](char digit, const std::string& rest) {
        return fmt::format(R"({{"digest": "sha256:{}"{}}})", std::string(64, digit), rest);
    };
    const auto platform = [](const std::string& os, const std::string& architecture,
                             const std::string& variant) {
        return fmt::format(R"(, "platform": {{"os": "{}", "architecture": "{}", "variant": "{}"}})", os,
                           architecture, variant);
    };
    const std::string entries =
        join({entry('0', ""), entry('1', platform("windows", native, "")),
              entry('2', platform("linux", "s390x", "")), entry('3', platform("linux", native, "v99")),
              entry('4', R"(, "mediaType": "text/plain")"), entry('5', platform("linux", native, ""))},
             ",");
    EXPECT_EQ(parse_index(R"({"manifests": [)" + entries + "]}"),
              std::vector({std::string(64, '5'), std::string(64, '0')}));
}

TEST(SignaturePolicy, TheMostSpecificScopeDecides) {
    const std::string policy = replace_all(replace_all(R"({"default": NO, "transports": {"docker": {
        "*.example.com": YES, "a.example.com:5000": NO, "a.example.com:5000/team": YES,
        "a.example.com:5000/team/app:1": NO, "docker.io/library": YES}}})",
                                                       "NO", R"([{"type": "reject"}])"),
                                           "YES", R"([{"type": "insecureAcceptAnything"}])");
    for (const char* name : {"redis", "b.c.example.com:1/x", "a.example.com:5000/team/app:2"})
        EXPECT_TRUE(policy_accepts_anything(policy, qualified(name))) << name;
    for (const char* name :
         {"a/b", "example.com/x", "a.example.com:5000/teams/x", "a.example.com:5000/team/app:1"})
        EXPECT_FALSE(policy_accepts_anything(policy, qualified(name))) << name;
}

TEST(SignaturePolicy, AMalformedPolicyAcceptsNothing) {
    const std::string open = R"({"default": [{"type": "insecureAcceptAnything"}])";
    EXPECT_TRUE(policy_accepts_anything(open + "}", qualified("redis")));
    for (const char* rest : {"", R"(, "transport": {}})", R"(, "transports": []})",
                             R"(, "transports": {"docker": 1}})", R"(, "transports": {"docker": {"": []}}})"})
        EXPECT_FALSE(policy_accepts_anything(open + rest, qualified("redis"))) << rest;
}

class RegistriesConf : public testing::Test {
 protected:
    void SetUp() override {
        ::setenv("HOME", home_.c_str(), 1);
        ASSERT_TRUE(make_dirs(user_config_path("registries.conf.d")));
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(home_)); }

    static void write(const std::string& name, std::string_view text) {
        ASSERT_TRUE(write_file(user_config_path(name), text));
    }

    static std::string sources(const std::string& name) {
        const auto found = find_sources(qualified(name));
        if (!found) return found.error().message();
        std::vector<std::string> names;
        for (const Source& source : *found)
            names.push_back(source.image.text() + (source.insecure ? " insecure" : "") +
                            (source.blocked ? " blocked" : ""));
        return join(names, ", ");
    }

    const std::string home_ = std::filesystem::temp_directory_path() / new_uuid();
};

TEST_F(RegistriesConf, TheLongestPrefixSelectsMirrorsAndLocation) {
    write("registries.conf", R"(
        [[registry]]
        location = "docker.io"
        blocked = true
        mirror = [{location = "m.test/hub/", insecure = true}, {location = "d.test", pull-from-mirror = "digest-only"}]
        [[registry]]
        prefix = "docker.io/team"
        location = "own.test/t"
        [[registry]]
        prefix = "*.corp.test"
        insecure = true)");
    EXPECT_EQ(sources("redis:7"), "m.test/hub/library/redis:7 insecure, docker.io/library/redis:7 blocked");
    EXPECT_NE(sources("redis@sha256:" + std::string(64, 'a')).find("d.test/library/redis@"),
              std::string::npos);
    EXPECT_EQ(sources("team/app:1"), "own.test/t/app:1");
    EXPECT_EQ(sources("teams/app:1"), "m.test/hub/teams/app:1 insecure, docker.io/teams/app:1 blocked");
    EXPECT_EQ(sources("a.corp.test:5000/app:1"), "a.corp.test:5000/app:1 insecure");
    EXPECT_EQ(sources("corp.test/app:1"), "corp.test/app:1");
}

TEST_F(RegistriesConf, ADropInFileReplacesATable) {
    write("registries.conf", "[registries.insecure]\nregistries = ['a.test', 'b.test']");
    write("registries.conf.d/1.conf", "[[registry]]\nlocation = 'a.test'\nblocked = true");
    write("registries.conf.d/2.conf.bak", "not TOML");
    EXPECT_EQ(sources("a.test/x:1"), "a.test/x:1 blocked");
    EXPECT_EQ(sources("b.test/x:1"), "b.test/x:1 insecure");
}

TEST_F(RegistriesConf, AMistakeIsReportedWithItsLine) {
    for (const char* text : {"\n[[registry", "\n[registry]", "[[registry]]\nblocked = 'yes'"}) {
        write("registries.conf", text);
        EXPECT_NE(sources("redis").find("registries.conf: line 2: "), std::string::npos) << sources("redis");
    }
}

TEST_F(RegistriesConf, ANameCannotChangeTheUrl) {
    for (const char* name : {"a.test/../x", "a.test/a//b", "a.test/a%2fb", "../x/y", "a.test/x:.."})
        EXPECT_TRUE(sources(name).starts_with("invalid image name")) << name;
}

}  // namespace
}  // namespace drover::drivers::images
