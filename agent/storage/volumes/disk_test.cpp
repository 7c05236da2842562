// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/volumes/disk.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"

namespace drover::agent {
namespace {

class DiskTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-disk-test-XXXXXX";
        root_ = ::mkdtemp(name);
        for (const char* dir :
             {"old/alloc/data/empty", "old/alloc/logs", "old/web/local", "old/web/secrets", "new"})
            ASSERT_TRUE(make_dirs(at(dir), 0755));
        ASSERT_TRUE(write_file(at("old/alloc/data/large"), large_, 0640));
        ASSERT_TRUE(write_file(at("old/web/local/" + odd_name_), "odd", 0600));
        ASSERT_TRUE(write_file(at("old/web/secrets/token"), "secret", 0600));
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(root_)); }
    std::string at(const std::string& path) const { return root_ + "/" + path; }
    Directory open(const std::string& path) const { return Directory::open(at(path)).value(); }
    std::string text(const std::string& path) const {
        return read_file(at(path), 1 << 24).value_or("missing");
    }
    std::string packed(const DiskParts& parts, bool hard_links = true) const {
        std::string all;
        const auto chunks = pack_disk(open("old"), parts, hard_links);
        for (std::string chunk; !(chunk = (*chunks)().value()).empty();) all += chunk;
        return all;
    }
    struct stat status(const std::string& path) const {
        struct stat found {};
        EXPECT_EQ(::lstat(at(path).c_str(), &found), 0) << path;
        return found;
    }
    Result<uint64_t> unpack(std::string archive) const {
        return unpack_disk([&]() -> Result<std::string> { return std::exchange(archive, {}); }, open("new"),
                           parts_);
    }

    std::string root_;
    const std::string large_ = std::string(700'000, 'x') + "end",
                      odd_name_ = std::string(200, 'n') + "\xff\xc3\xa4";
    const DiskParts parts_ = disk_parts({"web"});
};

TEST_F(DiskTest, ArrivesWithModesAndLinksButWithoutSecretsPipesOrSetuid) {
    ASSERT_EQ(::symlink("../secrets/token", at("old/web/local/link").c_str()), 0);
    ASSERT_EQ(::mkfifo(at("old/web/local/pipe").c_str(), 0600), 0);
    ASSERT_EQ(::chmod(at("old/alloc/data/large").c_str(), 04750), 0);
    const auto archive = packed(parts_);
    EXPECT_EQ(archive.find("secret\0", 0, 7), std::string::npos);
    const auto bytes = unpack(archive);
    ASSERT_TRUE(bytes) << bytes.error().message();
    EXPECT_EQ(*bytes, large_.size() + 3);
    EXPECT_TRUE(text("new/alloc/data/large") == large_);
    EXPECT_EQ(text("new/web/local/" + odd_name_), "odd");
    struct stat found {};
    ASSERT_EQ(::lstat(at("new/alloc/data/large").c_str(), &found), 0);
    EXPECT_EQ(found.st_mode & 07777, 0750u);
    ASSERT_EQ(::lstat(at("new/web/local/link").c_str(), &found), 0);
    EXPECT_TRUE(S_ISLNK(found.st_mode));
    EXPECT_TRUE(path_exists(at("new/alloc/data/empty")));
    EXPECT_FALSE(path_exists(at("new/web/local/pipe")));
}

TEST_F(DiskTest, OnlyDirectoriesKeepSetgid) {
    for (const char* path : {"old/alloc/data/empty", "old/alloc/data/large"})
        ASSERT_EQ(::chmod(at(path).c_str(), 02770), 0);
    ASSERT_TRUE(unpack(packed(parts_)));
    EXPECT_EQ(status("new/alloc/data/empty").st_mode & 07777, 02770u);
    EXPECT_EQ(status("new/alloc/data/large").st_mode & 07777, 0770u);
}

TEST_F(DiskTest, HardLinksAreKeptIfTheReceiverAsksForThem) {
    ASSERT_EQ(::link(at("old/alloc/data/large").c_str(), at("old/alloc/data/" + odd_name_).c_str()), 0);
    for (const bool hard_links : {true, false}) {
        ASSERT_TRUE(remove_tree(at("new/alloc")));
        ASSERT_TRUE(unpack(packed({"alloc/data"}, hard_links)));
        EXPECT_EQ(status("new/alloc/data/large").st_nlink, hard_links ? 2u : 1u);
        EXPECT_TRUE(text("new/alloc/data/large") == large_);
        EXPECT_TRUE(text("new/alloc/data/" + odd_name_) == large_);
    }
}

TEST_F(DiskTest, AFileLinkedFromARemovedTaskArrives) {
    ASSERT_TRUE(make_dirs(at("old/removed/local")));
    ASSERT_EQ(::link(at("old/alloc/data/large").c_str(), at("old/removed/local/large").c_str()), 0);
    ASSERT_TRUE(unpack(packed(disk_parts({"removed"}))));
    EXPECT_TRUE(text("new/alloc/data/large") == large_);
}

TEST_F(DiskTest, ZerosBecomeHoles) {
    const std::string hole(3'000'000, '\0'), image = hole + "data" + hole;
    ASSERT_TRUE(write_file(at("old/alloc/data/image"), image));
    ASSERT_TRUE(unpack(packed(parts_)));
    EXPECT_TRUE(text("new/alloc/data/image") == image);
    EXPECT_LT(status("new/alloc/data/image").st_blocks * 512, 1'000'000);
}

TEST_F(DiskTest, APartReplacedByASymlinkIsSkipped) {
    ASSERT_TRUE(remove_tree(at("old/web/local")));
    ASSERT_EQ(::symlink("secrets", at("old/web/local").c_str()), 0);
    EXPECT_EQ(packed(parts_).find("token"), std::string::npos);
    ASSERT_TRUE(move_disk(open("old"), open("new"), parts_));
    EXPECT_FALSE(path_exists(at("new/web/local")));
}

TEST_F(DiskTest, ALinkAboveAPartIsNotFollowed) {
    ASSERT_EQ(::rename(at("old/web").c_str(), at("outside").c_str()), 0);
    ASSERT_EQ(::symlink("../outside", at("old/web").c_str()), 0);
    EXPECT_EQ(packed(parts_).find(odd_name_), std::string::npos);
    ASSERT_TRUE(move_disk(open("old"), open("new"), parts_));
    EXPECT_EQ(text("outside/local/" + odd_name_), "odd");
}

TEST_F(DiskTest, NothingIsUnpackedOutsideOfItsParts) {
    ASSERT_TRUE(unpack(packed({"web/secrets"})));
    EXPECT_FALSE(path_exists(at("new/web/secrets")));
    const auto climbed = unpack(packed({"web/local/../secrets"}));
    ASSERT_FALSE(climbed);
    EXPECT_NE(climbed.error().message().find("not a path inside"), std::string::npos);
}

TEST_F(DiskTest, ATruncatedArchiveIsAnError) {
    EXPECT_FALSE(unpack(packed(parts_).substr(0, 100'000)));
}

TEST_F(DiskTest, MovingIsIdempotent) {
    for (int i = 0; i < 2; ++i) ASSERT_TRUE(move_disk(open("old"), open("new"), parts_));
    EXPECT_TRUE(text("new/alloc/data/large") == large_);
    EXPECT_EQ(text("new/web/local/" + odd_name_), "odd");
    EXPECT_EQ(text("old/web/secrets/token"), "secret");
}

}  // namespace
}  // namespace drover::agent
