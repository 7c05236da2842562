// SPDX-License-Identifier: Apache-2.0
// Goal: directories with the right modes, and no path from outside ever leads out of them or into secrets.
#include "agent/allocdir/alloc_dir.h"

#include <grp.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <thread>

#include "base/files.h"
#include "base/uuid.h"
#include "tests/support/refuse_calls.h"

namespace drover::agent {
namespace {

class AllocDirTest : public testing::Test {
 protected:
    void SetUp() override {
        root_ = fmt::format("/tmp/drover-allocdir-{}", new_uuid());
        ASSERT_TRUE(make_dirs(root_, 0711));
        dir_ = std::make_unique<AllocDir>(root_, "a1");
        ASSERT_TRUE(dir_->build());
        ASSERT_TRUE(dir_->build_task("web", {::geteuid(), ::getegid()}, Reach::ByPath));
    }
    void TearDown() override { ASSERT_TRUE(remove_tree(root_)); }

    static mode_t mode(const std::string& path) {
        struct stat st {};
        EXPECT_EQ(::stat(path.c_str(), &st), 0) << path;
        return st.st_mode & 07777;
    }

    std::string root_;
    std::unique_ptr<AllocDir> dir_;
};

TEST_F(AllocDirTest, MakesTheTreeWithItsModesAndAgain) {
    ASSERT_TRUE(dir_->build());
    ASSERT_TRUE(dir_->build_task("web", {::geteuid(), ::getegid()}, Reach::ByPath));
    EXPECT_EQ(mode(dir_->shared() + "/data"), 0777u);
    EXPECT_EQ(mode(dir_->shared() + "/tmp"), 01777u);
    EXPECT_EQ(mode(dir_->task("web")), 0755u);
    ASSERT_TRUE(dir_->build_private("web"));
    EXPECT_EQ(mode(dir_->task("web") + "/private"), 0700u);
}

// What another account of the machine can do with a path: 'w' write there, 'x' pass, '-' nothing.
class AllocDirUsers : public AllocDirTest {
 protected:
    void SetUp() override {
        if (::geteuid() != 0) GTEST_SKIP() << "needs root";
        AllocDirTest::SetUp();
    }
    void TearDown() override {
        if (dir_) AllocDirTest::TearDown();
    }
    static char may(uid_t user, const std::string& path) {
        const pid_t child = ::fork();
        if (child == 0) {
            if (::setgroups(0, nullptr) != 0 || ::setgid(user) != 0 || ::setuid(user) != 0) ::_exit('?');
            ::_exit(::access(path.c_str(), W_OK) == 0 ? 'w' : ::access(path.c_str(), X_OK) == 0 ? 'x' : '-');
        }
        int status = 0;
        EXPECT_EQ(::waitpid(child, &status, 0), child);
        return static_cast<char>(WEXITSTATUS(status));
    }
    static constexpr uid_t kTask = 4242, kOther = 4343;
};

TEST_F(AllocDirUsers, OnlyItsOwnUserWritesWhereATaskLooksForPrograms) {
    ASSERT_TRUE(dir_->build_task("own", {kTask, kTask}, Reach::ByPath));
    for (const char* place : {"", "/local"}) {
        EXPECT_EQ(may(kTask, dir_->task("own") + place), 'w') << place;
        EXPECT_EQ(may(kOther, dir_->task("own") + place), 'x') << place;
    }
    EXPECT_EQ(may(kTask, dir_->shared() + "/data"), 'w');
    EXPECT_EQ(may(kOther, dir_->task("own") + "/secrets"), '-');
}

// A program that root has started may go on as any user.
TEST_F(AllocDirUsers, WhoeverATaskOfRootsBecomesWritesThere) {
    EXPECT_EQ(may(kTask, dir_->task("web") + "/local"), 'w');
    EXPECT_NE(mode(dir_->task("web") + "/local") & S_ISVTX, 0u);  // what root has there stays root's
    // Who does not know the allocation's id does not find it.
    EXPECT_EQ(mode(dir_->path()), 0711u);
    // What the task has made of them stays, also when it is started again.
    ASSERT_EQ(::chown((dir_->task("web") + "/local").c_str(), kTask, kTask), 0);
    ASSERT_EQ(::chmod((dir_->task("web") + "/local").c_str(), 0755), 0);
    ASSERT_TRUE(dir_->build_task("web", {0, 0}, Reach::ByPath));
    EXPECT_EQ(may(kTask, dir_->task("web") + "/local"), 'w');
    EXPECT_EQ(may(kOther, dir_->task("web") + "/local"), 'x');
}

TEST_F(AllocDirUsers, ARootTasksSecretsAreClosedUntilItGivesThemAway) {
    const auto secrets = dir_->task("web") + "/secrets";
    EXPECT_EQ(may(kOther, secrets), '-');
    ASSERT_EQ(::chmod(secrets.c_str(), 01733), 0);  // as earlier versions created it
    ASSERT_TRUE(dir_->build_task("web", {0, 0}, Reach::ByPath));
    EXPECT_EQ(may(kOther, secrets), '-');
    ASSERT_EQ(::chown(secrets.c_str(), kTask, kTask), 0);
    ASSERT_TRUE(dir_->build_task("web", {0, 0}, Reach::ByPath));
    EXPECT_EQ(may(kTask, secrets), 'w');
}

TEST_F(AllocDirUsers, NobodyComesToDirectoriesThatAreMountedForTheirTask) {
    AllocDir closed(root_, "a2");
    ASSERT_TRUE(closed.build());
    ASSERT_TRUE(closed.build_task("box", {kTask, kTask}, Reach::OfImage));
    for (const char* place : {"/local", "/secrets"})
        EXPECT_EQ(mode(closed.task("box") + place), 0777u);  // for whatever users the image has
    EXPECT_EQ(may(kOther, closed.shared()), '-');
    // Beside a task that comes by path, and once more after the agent was restarted.
    for (int round = 0; round < 2; ++round) {
        ASSERT_TRUE(closed.build());
        ASSERT_TRUE(closed.build_task("box", {kTask, kTask}, Reach::OfImage));
        if (round == 0) {
            ASSERT_TRUE(closed.build_task("own", {kTask, kTask}, Reach::ByPath));
        }
        EXPECT_EQ(may(kTask, closed.task("own") + "/local"), 'w');
        EXPECT_EQ(may(kOther, closed.task("box") + "/local"), '-');
    }
    ASSERT_TRUE(closed.build_task("unveiled", {kTask, kTask}, Reach::ByMount));
    EXPECT_EQ(mode(closed.task("unveiled") + "/secrets"), 0700u);
}

TEST_F(AllocDirTest, TaskNamesThatAreNoDirectoryNamesAreRefused) {
    for (const char* name : {"", ".", "..", "alloc", "a/b"}) {
        EXPECT_EQ(dir_->build_task(name, {}, Reach::ByPath).error().code(), Code::InvalidArgument) << name;
    }
}

TEST_F(AllocDirTest, ListsAndReads) {
    ASSERT_TRUE(write_file(dir_->logs() + "/web.stdout.0", "hello\n", 0644));
    const auto infos = dir_->list("/");
    ASSERT_TRUE(infos);
    ASSERT_EQ(infos->size(), 2u);
    EXPECT_EQ((*infos)[0].name(), "alloc");
    EXPECT_EQ((*infos)[0].file_mode(), "drwxrwxrwx");
    const auto info = dir_->stat("alloc/logs/web.stdout.0");
    ASSERT_TRUE(info);
    EXPECT_EQ(info->size(), 6);
    EXPECT_EQ(info->name(), "web.stdout.0");
    EXPECT_EQ(info->content_type(), "text/plain; charset=utf-8");
    EXPECT_TRUE(dir_->open("/alloc/logs/web.stdout.0"));
    EXPECT_EQ(dir_->open("alloc/logs").error().code(), Code::InvalidArgument);
    EXPECT_EQ(dir_->open("alloc/nothing").error().code(), Code::NotFound);
}

TEST_F(AllocDirTest, NoPathLeadsOut) {
    ASSERT_EQ(::symlink("/etc/passwd", (dir_->shared() + "/data/abs").c_str()), 0);
    ASSERT_EQ(::symlink("../../../../../../etc/passwd", (dir_->shared() + "/data/rel").c_str()), 0);
    ASSERT_EQ(::symlink("/etc", (dir_->shared() + "/data/dir").c_str()), 0);
    ASSERT_EQ(::symlink("/proc/self/root", (dir_->shared() + "/data/proc").c_str()), 0);
    for (const char* path : {"alloc/data/abs", "alloc/data/rel", "alloc/data/dir/passwd",
                             "../../../etc/passwd", "..", "alloc/../../x", "alloc/data/proc/etc/passwd"}) {
        const auto opened = dir_->open(path);
        ASSERT_FALSE(opened) << path;
        EXPECT_EQ(opened.error().code(), Code::PermissionDenied) << path << ": " << opened.error().message();
    }
}

TEST_F(AllocDirTest, SecretsAreNeverRead) {
    ASSERT_TRUE(write_file(dir_->task("web") + "/secrets/token", "s"));
    ASSERT_EQ(::symlink("../secrets/token", (dir_->task("web") + "/local/link").c_str()), 0);
    for (const char* path : {"web/secrets/token", "web/local/link"}) {
        const auto opened = dir_->open(path);
        ASSERT_FALSE(opened) << path;
        EXPECT_EQ(opened.error().code(), Code::PermissionDenied);
    }
}

// Profiles of containers may refuse openat2.
TEST_F(AllocDirUsers, PathsEndWhereTheyShallWithoutOpenat2) {
    ASSERT_TRUE(write_file(dir_->shared() + "/data/file", "inside"));
    ASSERT_TRUE(write_file(dir_->task("web") + "/secrets/token", "s"));
    ASSERT_EQ(::symlink("file", (dir_->shared() + "/data/near").c_str()), 0);
    ASSERT_EQ(::symlink("/etc/passwd", (dir_->shared() + "/data/far").c_str()), 0);
    std::thread([&] {
        ASSERT_TRUE(refuse_calls({{SYS_openat2, EPERM}}));
        for (const char* path : {"alloc/data/file", "alloc/data/near"}) EXPECT_TRUE(dir_->open(path)) << path;
        for (const char* path : {"alloc/data/far", "../../../etc/passwd", "web/secrets/token"})
            EXPECT_FALSE(dir_->open(path)) << path;
        EXPECT_EQ(dir_->open("alloc/data/none").error().code(), Code::NotFound);
    }).join();
}

TEST_F(AllocDirTest, AFifoDoesNotBlockAReader) {
    ASSERT_EQ(::mkfifo((dir_->shared() + "/data/fifo").c_str(), 0666), 0);
    EXPECT_EQ(dir_->open("alloc/data/fifo").error().code(), Code::InvalidArgument);
    EXPECT_TRUE(dir_->stat("alloc/data/fifo"));
}

TEST_F(AllocDirTest, DestroyLeavesNothingAndDoesNotFollowLinks) {
    const std::string outside = root_ + "/outside";
    ASSERT_TRUE(make_dirs(outside));
    ASSERT_TRUE(write_file(outside + "/keep", "x"));
    ASSERT_EQ(::symlink(outside.c_str(), (dir_->shared() + "/data/link").c_str()), 0);
    ASSERT_TRUE(dir_->destroy());
    EXPECT_FALSE(path_exists(dir_->path()));
    EXPECT_TRUE(path_exists(outside + "/keep"));
    EXPECT_TRUE(dir_->destroy());
}

TEST(FileModeText, IsGos) {
    EXPECT_EQ(file_mode_text(S_IFREG | 0644), "-rw-r--r--");
    EXPECT_EQ(file_mode_text(S_IFDIR | 01777), "dtrwxrwxrwx");
    EXPECT_EQ(file_mode_text(S_IFIFO | 0600), "prw-------");
}

}  // namespace
}  // namespace drover::agent
