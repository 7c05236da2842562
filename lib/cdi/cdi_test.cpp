// SPDX-License-Identifier: Apache-2.0
#include <gmock/gmock.h>
#include <sys/stat.h>

#include "cdi/limits.h"
#include "cdi/registry.h"
#include "devices/testing.h"

namespace drover::cdi {
namespace {

using testing::ElementsAre, testing::HasSubstr;

std::string spec_with(const std::string& edits, const std::string& name = "a",
                      const std::string& version = "1.1.0") {
    return fmt::format("cdiVersion: {}\nkind: x.com/y\ndevices:\n- name: {}\n  containerEdits: {{{}}}\n",
                       version, name, edits);
}

template <class T>
std::string error_of(const Result<T>& result) {
    return result ? "no error" : result.error().message();
}

TEST(CdiSpec, JsonAndYamlAgree) {
    const auto yaml =
        parse_spec(spec_with("deviceNodes: [{path: /dev/a, fileMode: 0660}], additionalGids: [0, 44]", "0"));
    const auto json = parse_spec(
        "\xef\xbb\xbf{\r\n\t"
        R"("cdiVersion":"1.1.0","kind":"x.com\/y","devices":[{"name":"0",
        "containerEdits":{"env":null,"deviceNodes":[{"path":"/dev/a","fileMode":432}],"additionalGids":[44]}}]})");
    for (const auto& spec : {yaml, json}) {
        ASSERT_TRUE(spec) << error_of(spec);
        EXPECT_EQ(spec->kind, "x.com/y");
        EXPECT_THAT(spec->devices.at("0").nodes,
                    ElementsAre(DeviceNode{"/dev/a", "/dev/a", "", "rwm", {}, {}, 0660, {}, {}}));
        EXPECT_THAT(spec->devices.at("0").groups, ElementsAre(44u));
    }
}

TEST(CdiSpec, AcceptsAVersionPrefixAndEmptyFieldsOfLaterVersions) {
    for (const auto& text :
         {spec_with("", "a", "v0.5.0"), spec_with("", "a", "0.3.0") + "annotations: {}",
          spec_with("additionalGids: [], netDevices: []", "a", "0.3.0"),
          spec_with("mounts: [{hostPath: /a, containerPath: /a, type: ''}]", "a", "0.3.0")})
        EXPECT_EQ(error_of(parse_spec(text)), "no error") << text;
}

TEST(CdiSpec, MergeKeysSupplyDefaults) {
    const auto spec =
        parse_spec(spec_with("deviceNodes: [&a {path: /dev/a, uid: 1}, &b {path: /dev/b, uid: 2, "
                             "gid: 2}, {<<: *a, path: /dev/c}, {<<: [*a, *b]}]"));
    ASSERT_TRUE(spec) << error_of(spec);
    const auto& nodes = spec->devices.at("a").nodes;
    EXPECT_EQ(nodes.at(2), (DeviceNode{"/dev/c", "/dev/c", "", "rwm", {}, {}, {}, 1, {}}));
    EXPECT_EQ(nodes.at(3), (DeviceNode{"/dev/a", "/dev/a", "", "rwm", {}, {}, {}, 1, 2}));
}

TEST(CdiSpec, ErrorsNameTheLineAndTheValue) {
    std::string aliases = "env: [&a A=" + std::string(1 << 20, 'x');
    for (int i = 0; i < 40; ++i) aliases += ", *a";
    const std::pair<std::string, std::string> cases[] = {
        {"", "line 1: cdiVersion: expected one of"},
        {spec_with("", "a", "2.0.0"), "1.1.0, found \"2.0.0\""},
        {spec_with("mount: []"), "netDevices, found \"mount\""},
        {spec_with("env: [A]"), "line 5: env: expected NAME=value, found \"A\""},
        {spec_with("env: [], env: []"), "each key only once"},
        {spec_with("env: &a [*a]"), "expected a string, found a list"},
        {spec_with("mounts: [&a {<<: [*a, *a]}]"), "at most 32 levels of merge keys"},
        {spec_with("<<: {mount: []}"), "found \"mount\""},
        {spec_with("hooks: [{hookName: poststop, path: sh}]"), "path: expected an absolute path"},
        {spec_with("additionalGids: [-1]"), "expected an integer"},
        {spec_with("additionalGids: [1]", "a", "0.6.0"), "requires cdiVersion 0.7.0"},
        {spec_with("") + "- name: a", "line 6: name: expected a unique name"},
        {spec_with(aliases + "]"), "expands to more than 32 MiB"},
        {std::string(1 << 20, '['), "at most 32 levels"},
        {std::string(kFileBytesMax + 1, ' '), "at most 4194304 bytes"},
    };
    for (const auto& [text, message] : cases) EXPECT_THAT(error_of(parse_spec(text)), HasSubstr(message));
}

using CdiRegistry = devices::FakeRoot;

TEST_F(CdiRegistry, CommonEditsApplyOnceAndTheRunDirectoryWins) {
    put("/etc/cdi/a.yaml", spec_with("env: [OLD=1]"));
    put("/etc/cdi/broken.json", "{");
    put("/var/run/cdi/a.yaml",
        spec_with("env: [A=own]") +
            "- name: b\ncontainerEdits: {env: [A=common], hooks: [{hookName: poststop, path: /h}]}");
    const auto edits = Registry::load(root_).resolve({"x.com/y=a", "x.com/y=b"});
    ASSERT_TRUE(edits) << error_of(edits);
    EXPECT_THAT(edits->env, ElementsAre("A=own"));
    EXPECT_EQ(edits->hooks.size(), 1u);
    EXPECT_THAT(error_of(Registry::load(root_).resolve({"x.com/y=c"})), HasSubstr("broken.json: line"));
}

TEST_F(CdiRegistry, UnusableDevicesAreErrors) {
    const auto error = [this] { return error_of(Registry::load(root_).resolve({"x.com/y=a"})); };
    put("/etc/cdi/a.yaml", spec_with("mounts: [{hostPath: /no/such, containerPath: /a}]"));
    EXPECT_THAT(error(), HasSubstr("a.yaml: /no/such does not exist"));
    put("/etc/cdi/a.yaml", spec_with("intelRdt: {closID: a}"));
    EXPECT_THAT(error(), HasSubstr("intelRdt is not supported"));
    put("/etc/cdi/b.yaml", spec_with(""));
    EXPECT_THAT(error(), HasSubstr("also defined in"));
    for (const char* file : {"/etc/cdi/a.yaml", "/etc/cdi/b.yaml"})
        ASSERT_EQ(::chmod((root_ + file).c_str(), 0666), 0);
    EXPECT_THAT(error(), HasSubstr("world-writable"));
}

TEST_F(CdiRegistry, ReloadFollowsTheFilesAndParsesOnlyChangedOnes) {
    put("/etc/cdi/a.yaml", spec_with("", "a"));
    put("/etc/cdi/broken.json", "{");
    Registry registry;
    EXPECT_EQ(registry.reload(root_), 2u);
    EXPECT_EQ(registry.reload(root_), 0u);
    EXPECT_TRUE(registry.resolve({"x.com/y=a"}));
    EXPECT_EQ(registry.errors().size(), 1u);
    put("/etc/cdi/a.yaml", spec_with("", "b"));
    EXPECT_EQ(registry.reload(root_), 1u);
    EXPECT_FALSE(registry.resolve({"x.com/y=a"}));
    EXPECT_TRUE(registry.resolve({"x.com/y=b"}));
    ASSERT_TRUE(remove_tree(root_ + "/etc/cdi"));
    EXPECT_EQ(registry.reload(root_), 0u);
    EXPECT_FALSE(registry.has_kind("x.com/y"));
    EXPECT_TRUE(registry.errors().empty());
}

TEST_F(CdiRegistry, FindNeverReturnsADeviceWithForeignNodes) {
    put("/etc/cdi/a.yaml", spec_with("deviceNodes: [{path: /dev/0}]", "a"));
    put("/etc/cdi/b.yaml", spec_with("deviceNodes: [{path: /dev/0}, {path: /dev/1}]", "both"));
    const auto registry = Registry::load(root_);
    EXPECT_EQ(registry.find("x.com/y", "a", {}, {"/dev/1"}).value_or(""), "x.com/y=a");
    EXPECT_EQ(registry.find("x.com/y", "other", {"/dev/0"}, {"/dev/1"}).value_or(""), "x.com/y=a");
    EXPECT_FALSE(registry.find("x.com/y", "a", {"/dev/1"}, {"/dev/0"}));
    EXPECT_FALSE(registry.find("x.com/z", "a", {"/dev/0"}, {}));
}

}  // namespace
}  // namespace drover::cdi
