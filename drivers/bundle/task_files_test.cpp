// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/task_files.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include "base/files.h"
#include "drivers/bundle/task_bundle.h"

namespace drover::drivers::oci {
namespace {

class MergedRoot : public testing::Test {
 protected:
    void SetUp() override { ASSERT_NE(::mkdtemp(dir_.data()), nullptr); }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }

    void create(const std::string& directory, const std::string& name, mode_t mode = 0755) const {
        ASSERT_TRUE(make_dirs(dir_ + directory, mode));
        ASSERT_TRUE(write_file(join_path(dir_ + directory, name), directory));
    }
    // Returns the directory that supplies the file at a container path.
    std::string origin(const std::string& path) const {
        auto root = host_view({{dir_ + "/host", "/etc"}});
        EXPECT_TRUE(add_task_files(dir_ + "/task", {dir_ + "/host/agent"}, root));
        const auto file = find_in_view(path, view_of(root));
        return file ? file->read(100).value_or("unreadable") : "none";
    }

    std::string dir_ = testing::TempDir() + "merged-XXXXXX";
};

TEST_F(MergedRoot, TaskFilesTakePrecedence) {
    create("/host", "both");
    create("/host", "host");
    create("/task/etc", "both");
    create("/task/private", "key");
    EXPECT_EQ(origin("/etc/both"), "/task/etc");
    EXPECT_EQ(origin("/etc/host"), "/host");
    EXPECT_EQ(origin("/private/key"), "none");
}

TEST_F(MergedRoot, NomadsChrootMayHaveMoreFilesThanTheMountLimit) {
    create("/host", "host");
    for (int i = 0; i < 4100; ++i) create("/task/etc", std::to_string(i));
    create("/task", "executor.out");
    ASSERT_TRUE(make_dirs(dir_ + "/task/proc"));
    EXPECT_EQ(origin("/etc/4099"), "/task/etc");
}

TEST_F(MergedRoot, HiddenAndClosedHostDirectoriesStayOut) {
    create("/host/agent", "key");
    create("/host/closed", "key", 0700);
    create("/task/etc/agent", "own");
    create("/task/etc/closed", "own");
    EXPECT_EQ(origin("/etc/agent/key"), "none");
    EXPECT_EQ(origin("/etc/closed/key"), "none");
    EXPECT_EQ(origin("/etc/closed/own"), "/task/etc/closed");
}

TEST_F(MergedRoot, LinksResolveInsideTheContainer) {
    create("/host/real", "host");
    create("/outside", "key");
    create("/task/etc/link", "own");
    ASSERT_EQ(::symlink("real", (dir_ + "/host/link").c_str()), 0);
    ASSERT_EQ(::symlink((dir_ + "/outside").c_str(), (dir_ + "/task/out").c_str()), 0);
    EXPECT_EQ(origin("/etc/link/host"), "/host/real");
    EXPECT_EQ(origin("/etc/link/own"), "/task/etc/link");
    EXPECT_EQ(origin("/out/key"), "none");
}

}  // namespace
}  // namespace drover::drivers::oci
