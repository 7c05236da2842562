// SPDX-License-Identifier: Apache-2.0
// Tests service cgroups in the machine's real hierarchies, with cgconfig files.
#include "cgroup/services.h"

#include <gtest/gtest.h>
#include <libcgroup.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "tests/support/privileges.h"

#ifdef DROVER_SANITIZED
// cgroup_config_create_template_group() leaks its copy of the template: 5 KB per controller and new cgroup.
extern "C" const char* __lsan_default_suppressions() {
    return "leak:libcgroup.so";
}
#endif

namespace drover::cgroup {
namespace {

class ServiceGroup : public ::testing::Test {
 protected:
    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        if (mounted().version == Version::None) GTEST_SKIP() << "needs cgroups";
        char name[] = "/tmp/drover-cgconfig-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
    }
    void TearDown() override {
        if (dir_.empty()) return;
        EXPECT_TRUE(Cgroup::open(parent_)->remove(10 * kSecond));
        EXPECT_TRUE(remove_tree(dir_));
    }
    // Writes a cgconfig file that limits the parent cgroup's memory.
    std::string cgconfig(const std::string& kind) const {
        const std::string file = dir_ + "/drover.conf";
        EXPECT_TRUE(write_file(
            file, fmt::format("{} {} {{ memory {{ {} = 104857600; }} }}\n", kind, parent_, limit_)));
        return file;
    }
    std::string limit_of(const std::string& path) const {
        const auto text = read_file(Cgroup::open(path)->dir("memory") + "/" + limit_, 64);
        return text ? std::string(trim(*text)) : "none";
    }
    const std::string limit_ = mounted().version == Version::V2 ? "memory.max" : "memory.limit_in_bytes";
    const std::string parent_ = fmt::format("drover-test-{}", ::getpid());
    std::string dir_;
};

TEST_F(ServiceGroup, UsesExistingParentCgroup) {
    // Create the parent cgroup from a cgconfig file, as cgconfigparser(8) does at boot.
    ASSERT_EQ(::cgroup_init(), 0);
    ASSERT_EQ(::cgroup_config_load_config(cgconfig("group").c_str()), 0);
    const auto group = make_service_group(parent_ + "/plugins/a", {});
    ASSERT_TRUE(group) << group.error().message();
    EXPECT_EQ(limit_of(parent_), "104857600");
    EXPECT_NE(limit_of(parent_ + "/plugins/a"), "none");
    for (const std::string& file : group->join_files()) EXPECT_EQ(::access(file.c_str(), W_OK), 0) << file;
}

TEST_F(ServiceGroup, NamesTheSettingsOfTheOtherCgroupVersion) {
    const std::string other = limit_ == "memory.max" ? "memory.limit_in_bytes" : "memory.max";
    const std::string file = dir_ + "/drover.conf";
    ASSERT_TRUE(
        write_file(file, fmt::format("# memory.old = 1\ntemplate {} {{\n  memory {{ {} = 1G; {}=1G; }}\n}}\n",
                                     parent_, limit_, other)));
    const auto group = make_service_group(parent_, {file});
    ASSERT_TRUE(group);
    EXPECT_EQ(unknown_settings(file, *group), std::vector<std::string>{other});
}

TEST_F(ServiceGroup, AppliesCgconfigTemplate) {
    const std::string file = cgconfig("template");
    ASSERT_TRUE(write_file(dir_ + "/broken.conf", "group {"));
    ASSERT_TRUE(make_service_group(parent_ + "/logd", {dir_ + "/broken.conf", file}));
    EXPECT_EQ(limit_of(parent_), "104857600");
    EXPECT_NE(limit_of(parent_ + "/logd"), "104857600");
    // The configuration has no cpuset, so no cgroup is created in that hierarchy.
    EXPECT_TRUE(mounted().version == Version::V2 || !path_exists(Cgroup::open(parent_)->dir("cpuset")));
    // An existing cgroup keeps its settings.
    ASSERT_TRUE(Cgroup::open(parent_)->apply({.memory_limit_bytes = 200 << 20}));
    ASSERT_TRUE(make_service_group(parent_ + "/logd", {file}));
    EXPECT_EQ(limit_of(parent_), "209715200");
}

}  // namespace
}  // namespace drover::cgroup
