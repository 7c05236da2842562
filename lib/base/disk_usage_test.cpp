// SPDX-License-Identifier: Apache-2.0
#include "base/disk_usage.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include "base/directory.h"
#include "base/files.h"

namespace drover {
namespace {

constexpr uint64_t kMegabyte = 1 << 20;

TEST(DiskUsage, CountsEachFileOnceAtAnyDepthAndFollowsNoLink) {
    const auto path = fmt::format("{}disk-usage-{}", ::testing::TempDir(), ::getpid());
    ASSERT_TRUE(make_dirs(path));
    auto dir = Directory::open(path);
    ASSERT_TRUE(dir && dir->symlink("/usr", "link"));
    constexpr uint64_t kDepth = 30;  // the path is longer than PATH_MAX
    for (uint64_t depth = 0; depth < kDepth && dir; ++depth)
        dir = dir->ensure_dir(std::string(200, 'd'), {0700});
    ASSERT_TRUE(dir && dir->write("data", std::string(kMegabyte, 'x'), {}) &&
                dir->hard_link("data", *dir, "again"));
    EXPECT_GE(tree_disk_bytes(path), kMegabyte + kDepth * 4096);
    EXPECT_LT(tree_disk_bytes(path), 2 * kMegabyte);
    EXPECT_GT(tree_usage(path).inodes, uint64_t{kDepth});
    EXPECT_EQ(tree_usage(path, true).inodes, 0U);
    EXPECT_TRUE(Directory::open(::testing::TempDir())->remove_all(path.substr(::testing::TempDir().size())));
    EXPECT_EQ(tree_disk_bytes(path), 0U);
}

}  // namespace
}  // namespace drover
