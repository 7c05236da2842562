// SPDX-License-Identifier: Apache-2.0
#include "base/directory.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <thread>

#include "base/files.h"
#include "base/uuid.h"

namespace drover {
namespace {

class DirectoryTest : public testing::Test {
 protected:
    void SetUp() override {
        ASSERT_TRUE(make_dirs(top_ + "/root/sub"));
        ASSERT_TRUE(make_dirs(outside_));
        ASSERT_TRUE(write_file(top_ + "/root/sub/file", "inside"));
        ASSERT_TRUE(write_file(outside_ + "/file", "outside"));
        dir_ = Directory::open(top_ + "/root").value();
    }
    void TearDown() override {
        EXPECT_EQ(list_dir(outside_).value(), std::vector<std::string>{"file"});
        EXPECT_EQ(read_file(outside_ + "/file").value_or(""), "outside");
        EXPECT_TRUE(remove_tree(top_));
    }
    std::string read(const std::string& path, Links links = Links::Inside) const {
        const auto text = dir_->read(path, 100, links);
        return text ? *text : std::string(code_name(text.error().code()));
    }

    const std::string top_ = "/tmp/drover-directory-" + new_uuid();
    const std::string outside_ = top_ + "/root2";  // shares a prefix with the root
    std::optional<Directory> dir_;
};

TEST_F(DirectoryTest, FollowsLinksInsideOnlyOnRequest) {
    ASSERT_TRUE(dir_->symlink("../sub", "sub/relative"));
    ASSERT_TRUE(dir_->symlink(top_ + "/root/sub/file", "sub/absolute"));
    for (const char* path : {"sub/relative/file", "sub/absolute"}) {
        EXPECT_EQ(read(path), "inside");
        EXPECT_EQ(dir_->find(path, Links::Inside)->path, top_ + "/root/sub/file");
        EXPECT_EQ(read(path, Links::Refuse), "permission denied");
    }
}

TEST_F(DirectoryTest, NoOperationLeavesIt) {
    ASSERT_TRUE(dir_->symlink("../root2", "relative"));
    ASSERT_TRUE(dir_->symlink(outside_, "absolute"));
    for (const std::string way : {"relative", "absolute", "../root2", "sub/../../root2"}) {
        SCOPED_TRACE(way);
        EXPECT_EQ(read(way + "/file"), "permission denied");
        EXPECT_FALSE(dir_->ensure_dir(way + "/new", {0700}, Links::Inside));
        EXPECT_FALSE(dir_->create(way + "/new", {}));
        EXPECT_FALSE(dir_->write(way + "/file", "changed", {}));
        EXPECT_FALSE(dir_->rename(way + "/file", *dir_, "taken"));
        EXPECT_FALSE(dir_->hard_link(way + "/file", *dir_, "taken"));
        EXPECT_FALSE(dir_->remove(way + "/file"));
        EXPECT_FALSE(dir_->remove_all(way + "/file"));
    }
    EXPECT_FALSE(Directory::open(top_ + "/root/absolute"));
    EXPECT_TRUE(dir_->remove_all("absolute/"));
}

TEST_F(DirectoryTest, SwappingInALinkConcurrentlyDoesNotLeadOut) {
    ASSERT_TRUE(dir_->symlink(outside_, "link"));
    const std::jthread task([fd = dir_->self().fd.get()](const std::stop_token& stop) {
        while (!stop.stop_requested()) ::renameat2(fd, "sub", fd, "link", RENAME_EXCHANGE);
    });
    for (int i = 0; i < 2000; ++i) {
        ASSERT_NE(read("sub/file"), "outside");
        static_cast<void>(dir_->create("sub/new", {}));
    }
}

TEST_F(DirectoryTest, RefusesFifosLoopsAndOversizedInput) {
    ASSERT_EQ(::mkfifo((top_ + "/root/fifo").c_str(), 0600), 0);
    ASSERT_TRUE(dir_->symlink("loop", "loop"));
    ASSERT_TRUE(dir_->write("large", std::string(101, 'x'), {}));
    EXPECT_EQ(read("fifo"), "invalid argument");
    EXPECT_EQ(read("loop"), "permission denied");
    EXPECT_EQ(read("large"), "resource exhausted");
    EXPECT_EQ(read(std::string("..") + '\0' + "/root2/file"), "invalid argument");
}

TEST_F(DirectoryTest, OnlyNewDirectoriesGetTheMode) {
    EXPECT_EQ(dir_->ensure_dir("sub/a/b", {01777}).value().self().mode & 07777, 01777u);
    EXPECT_EQ(dir_->find("sub").value().mode & 07777, 0700u);
}

}  // namespace
}  // namespace drover
