// SPDX-License-Identifier: Apache-2.0
// Tests file access in directories where a task may have planted symlinks, FIFOs or directories.
#include "agent/allocdir/task_files.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>

#include "base/files.h"

namespace drover::agent {
namespace {

namespace fs = std::filesystem;

class TaskFiles : public testing::Test {
 protected:
    TaskFiles() : top_(fs::temp_directory_path() / fmt::format("drover-beneath-{}", ::getpid())) {
        fs::create_directories(top_ / "root/local");
        EXPECT_TRUE(write_file(top_ / "outside", "theirs"));
    }
    ~TaskFiles() override { fs::remove_all(top_); }

    std::string write(const std::string& path, const std::string& text, Permissions permissions = {0644}) {
        const auto done = update_file(confine(top_, "root/" + path).value(), text, permissions, {});
        return done ? *done ? "written" : "as it was" : done.error().message();
    }
    std::string read(const std::string& path) {
        const auto text = confine(top_, "root")->root.read(path, 1000, Links::Inside);
        return text ? *text : std::string(code_name(text.error().code()));
    }

    const fs::path top_;
};

TEST_F(TaskFiles, WritesOnlyChangedContent) {
    EXPECT_EQ(write("local/a/b/conf", "one", {.mode = 0640}), "written");
    EXPECT_EQ(write("local/a/b/conf", "one"), "as it was");
    EXPECT_EQ(write("/local//a/./b/conf", "two"), "written");
    EXPECT_EQ(read("local/a/b/conf"), "two");
    struct stat st {};
    EXPECT_EQ(::stat((top_ / "root/local/a/b/conf").c_str(), &st), 0);
    EXPECT_EQ(st.st_mode & 07777, 0644u);
    EXPECT_EQ(std::distance(fs::directory_iterator(top_ / "root/local/a/b"), {}), 1);
}

TEST_F(TaskFiles, SymlinksCannotEscape) {
    fs::create_symlink(top_, top_ / "root/local/out");
    fs::create_symlink(top_ / "outside", top_ / "root/local/file");
    EXPECT_NE(write("local/out/outside", "mine"), "written");
    EXPECT_NE(write("../outside", "mine"), "written");
    EXPECT_EQ(write("local/file", "mine"), "written");  // the link is replaced, not what it points to
    EXPECT_EQ(*read_file(top_ / "outside"), "theirs");
    fs::create_symlink(top_ / "outside", top_ / "root/local/link");
    EXPECT_EQ(read("local/link"), "permission denied");
    EXPECT_EQ(read("../outside"), "permission denied");
    fs::create_symlink("file", top_ / "root/local/inside");
    EXPECT_EQ(read("local/inside"), "mine");
    fs::create_directory(top_ / "root/local/v1");
    fs::create_symlink("v1", top_ / "root/local/current");
    EXPECT_EQ(write("local/current/conf", "new"), "written");
    EXPECT_EQ(read("local/v1/conf"), "new");
}

TEST_F(TaskFiles, UnchangedTextGetsTheNewMode) {
    ASSERT_EQ(write("local/tool", "text", {04755}), "written");
    EXPECT_EQ(write("local/tool", "text", {0755}), "as it was");
    EXPECT_EQ(fs::status(top_ / "root/local/tool").permissions(), fs::perms(0755));
}

TEST_F(TaskFiles, PrivateIsOutOfReach) {
    for (const char* path : {"private", "/private/x", "local/../private/x", "../other/private/x"})
        EXPECT_FALSE(path_in_alloc("root", path)) << path;
    for (const char* path : {"local/private/x", "../alloc/private/x", "../private/local/x"})
        EXPECT_TRUE(path_in_alloc("root", path)) << path;
    fs::create_symlink("..", top_ / "root/local/up");
    EXPECT_NE(write("local/up/private/x", "mine"), "written");
    EXPECT_NE(write("local/up/private", "mine"), "written");
    ASSERT_TRUE(fs::create_directory(top_ / "root/private"));
    ASSERT_TRUE(write_file(top_ / "root/private/x", "theirs"));
    EXPECT_EQ(read("local/up/private/x"), "permission denied");
}

TEST_F(TaskFiles, FifosAndDirectoriesDoNotBlock) {
    ASSERT_EQ(::mkfifo((top_ / "root/local/pipe").c_str(), 0600), 0);
    EXPECT_EQ(read("local/pipe"), "invalid argument");
    EXPECT_EQ(write("local/pipe", "x"), "written");
    EXPECT_NE(write("local", "x"), "written");
    EXPECT_NE(write("", "x"), "written");
    EXPECT_EQ(read("local/none"), "not found");
}

}  // namespace
}  // namespace drover::agent
