// SPDX-License-Identifier: Apache-2.0
// Goal: mounts in an allocation's directory show what they should, nothing of the host can be changed or removed
// through them, and no symlink of a task moves one. In a mount namespace of its own.
#include "agent/allocdir/mounts.h"

#include <gtest/gtest.h>
#include <linux/magic.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <thread>

#include "agent/allocdir/alloc_dir.h"
#include "base/files.h"
#include "base/uuid.h"
#include "tests/support/privileges.h"
#include "tests/support/refuse_calls.h"

namespace drover::agent {
namespace {

class MountsTest : public testing::Test {
 protected:
    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        ASSERT_EQ(::unshare(CLONE_NEWNS), 0);
        ASSERT_EQ(::mount(nullptr, "/", nullptr, MS_REC | MS_SHARED, nullptr), 0);  // as on a host with systemd
        top_ = fmt::format("/tmp/drover mounts-{}", new_uuid());
        ASSERT_TRUE(make_dirs(top_ + "/host/below", 0755));
        ASSERT_TRUE(write_file(top_ + "/host/program", "program", 0755));
        dir_ = std::make_unique<AllocDir>(top_ + "/allocs", "a1");
        ASSERT_TRUE(make_dirs(top_ + "/allocs", 0711));
        ASSERT_TRUE(dir_->build());
        ASSERT_TRUE(dir_->build_task("web", {0, 0}, Reach::ByPath));
        root_ = dir_->task("web");
    }
    void TearDown() override {
        if (top_.empty()) return;
        EXPECT_TRUE(dir_->destroy());
        EXPECT_TRUE(path_exists(top_ + "/host/program"));
        ::umount((top_ + "/host/below").c_str());
        ASSERT_TRUE(remove_tree(top_));
    }
    std::string read(const std::string& path) {
        auto text = read_file(path);
        return text ? *text : text.error().message();
    }

    std::string top_, root_;
    std::unique_ptr<AllocDir> dir_;
};

TEST_F(MountsTest, ADirectoryIsShownReadOnlyAndOnce) {
    ASSERT_TRUE(bind_mount(top_ + "/host", root_, "/usr/bin", Access::ReadOnly));
    ASSERT_TRUE(bind_mount(top_ + "/host", root_, "/usr/bin", Access::ReadOnly)) << "again is fine";
    EXPECT_EQ(read(root_ + "/usr/bin/program"), "program");
    EXPECT_EQ(write_file(root_ + "/usr/bin/program", "changed").error().system_errno(), EROFS);
    EXPECT_NE(::unlink((root_ + "/usr/bin/program").c_str()), 0);
    EXPECT_EQ(mounts_below(dir_->path())->size(), 1u);
    ASSERT_TRUE(unmount_below(dir_->path()));
    EXPECT_TRUE(mounts_below(dir_->path())->empty());
    EXPECT_EQ(read(top_ + "/host/program"), "program");
}

TEST_F(MountsTest, AFileIsShown) {
    ASSERT_TRUE(bind_mount(top_ + "/host/program", root_, "/bin/sleep", Access::ReadOnly));
    EXPECT_EQ(read(root_ + "/bin/sleep"), "program");
    struct stat st {};
    ASSERT_EQ(::stat((root_ + "/bin/sleep").c_str(), &st), 0);
    EXPECT_EQ(st.st_mode & 0777, 0755u);
}

TEST_F(MountsTest, WhatIsWrittenToAWritableOneIsThere) {
    ASSERT_TRUE(bind_mount(dir_->shared(), root_, "/alloc", Access::ReadWrite));
    ASSERT_TRUE(write_file(root_ + "/alloc/data/x", "1"));
    EXPECT_EQ(read(dir_->shared() + "/data/x"), "1");
}

TEST_F(MountsTest, WhatTheHostHasMountedBelowStaysMountedThere) {
    ASSERT_EQ(::mount("none", (top_ + "/host/below").c_str(), "tmpfs", 0, nullptr), 0);
    ASSERT_TRUE(write_file(top_ + "/host/below/file", "below"));
    ASSERT_TRUE(bind_mount(top_ + "/host", root_, "/usr", Access::ReadOnly));
    EXPECT_EQ(read(root_ + "/usr/below/file"), "below");
    EXPECT_EQ(write_file(root_ + "/usr/below/file", "changed").error().system_errno(), EROFS);
    // A driver's own, which shares what it is told with the host's.
    ASSERT_TRUE(make_dirs(root_ + "/local/own"));
    ASSERT_EQ(::mount((top_ + "/host").c_str(), (root_ + "/local/own").c_str(), nullptr, MS_BIND | MS_REC, nullptr), 0);
    ASSERT_TRUE(dir_->destroy());
    EXPECT_FALSE(path_exists(dir_->path()));
    EXPECT_EQ(read(top_ + "/host/below/file"), "below");
}

TEST_F(MountsTest, NoSymlinkOfATaskMovesAMountPoint) {
    ASSERT_EQ(::symlink((top_ + "/host").c_str(), (root_ + "/usr").c_str()), 0);
    ASSERT_EQ(::symlink("../../../host", (root_ + "/local/out").c_str()), 0);
    for (const char* inside : {"/usr", "/usr/below", "/local/out", "/local/out/below"}) {
        const auto mounted = bind_mount("/bin", root_, inside, Access::ReadOnly);
        ASSERT_FALSE(mounted) << inside;
        EXPECT_EQ(mounted.error().code(), Code::PermissionDenied) << mounted.error().message();
    }
    EXPECT_EQ(bind_mount("/bin", root_, "/../../host", Access::ReadOnly).error().code(), Code::InvalidArgument);
    EXPECT_EQ(bind_mount("/bin", root_, "/", Access::ReadOnly).error().code(), Code::InvalidArgument);
    EXPECT_EQ(bind_mount(top_ + "/none", root_, "/x", Access::ReadOnly).error().code(), Code::NotFound);
    EXPECT_EQ(bind_mount("/dev/null", root_, "/x", Access::ReadOnly).error().code(), Code::InvalidArgument);
    EXPECT_TRUE(mounts_below(dir_->path())->empty());
}

TEST_F(MountsTest, TheApiDoesNotLookIntoThem) {
    ASSERT_TRUE(bind_mount(top_ + "/host", root_, "/usr", Access::ReadOnly));
    EXPECT_EQ(dir_->open("web/usr/program").error().code(), Code::PermissionDenied);
    EXPECT_EQ(dir_->list("web/usr").error().code(), Code::PermissionDenied);
    EXPECT_TRUE(dir_->list("web"));
}

TEST_F(MountsTest, SecretsAreInMemoryAsLongAsTheTask) {
    struct stat before {
    }, st{};
    ASSERT_EQ(::stat((root_ + "/secrets").c_str(), &before), 0);
    ASSERT_TRUE(mount_memory(dir_->path(), "web/secrets", 2));
    ASSERT_EQ(::stat((root_ + "/secrets").c_str(), &st), 0);
    EXPECT_EQ(st.st_mode, before.st_mode);
    struct statfs fs {};
    ASSERT_EQ(::statfs((root_ + "/secrets").c_str(), &fs), 0);
    EXPECT_EQ(fs.f_type, TMPFS_MAGIC);
    EXPECT_EQ(fs.f_blocks * static_cast<uint64_t>(fs.f_bsize), 2u << 20);
    ASSERT_TRUE(write_file(root_ + "/secrets/key", "k"));
    ASSERT_TRUE(dir_->build_task("web", {0, 0}, Reach::ByPath));  // another start, perhaps by a new agent
    ASSERT_TRUE(mount_memory(dir_->path(), "web/secrets", 2));
    EXPECT_EQ(read(root_ + "/secrets/key"), "k");
    for (const char* path : {"web/secrets/key", "/web/secrets"})
        EXPECT_NE(dir_->open(path).error().message().find("Reading secret file prohibited"),
                  std::string::npos);
    for (int again = 0; again < 2; ++again) ASSERT_TRUE(unmount_memory(dir_->path(), "web/secrets"));
    EXPECT_TRUE(list_dir(root_ + "/secrets")->empty());
    EXPECT_TRUE(mounts_below(dir_->path())->empty());
    ASSERT_TRUE(mount_memory(dir_->path(), "web/secrets", 2));  // it is started once more
    ASSERT_TRUE(dir_->destroy());
    EXPECT_FALSE(path_exists(dir_->path()));
}

// Of an agent that did not mount them.
TEST_F(MountsTest, WhatIsInAPlainDirectoryStaysThere) {
    ASSERT_TRUE(write_file(root_ + "/secrets/key", "k"));
    ASSERT_TRUE(mount_memory(dir_->path(), "web/secrets", 1));
    EXPECT_EQ(read(root_ + "/secrets/key"), "k");
}

TEST_F(MountsTest, WhoMayNotMountIsTold) {
    std::thread([&] {
        ASSERT_TRUE(refuse_calls({{SYS_mount, EPERM}}));
        const Status refused = mount_memory(dir_->path(), "web/secrets", 1);
        ASSERT_FALSE(refused);
        EXPECT_TRUE(may_not_mount(refused.error())) << refused.error().message();
    }).join();
    EXPECT_TRUE(mounts_below(dir_->path())->empty());
}

TEST_F(MountsTest, ADirectoryIsNotRemovedThroughAMount) {
    ASSERT_TRUE(bind_mount(top_ + "/host", root_, "/usr", Access::ReadWrite));
    EXPECT_FALSE(remove_tree(root_)) << "of the same device";
    EXPECT_EQ(read(top_ + "/host/program"), "program");
}

}  // namespace
}  // namespace drover::agent
