// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/place.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <filesystem>
#include <map>
#include <thread>

#include "base/files.h"
#include "tests/support/refuse_calls.h"

namespace drover::agent {
namespace {

namespace fs = std::filesystem;

TEST(ArtifactPath, StaysInTheAllocation) {
    const auto path = [](const std::string& destination) {
        const auto found = path_in_alloc("web", destination);
        return found ? *found : "refused";
    };
    EXPECT_EQ(path("local/"), "web/local");
    EXPECT_EQ(path("/etc/./app"), "web/etc/app");
    EXPECT_EQ(path("../alloc/data/x"), "alloc/data/x");
    EXPECT_EQ(path(".."), "refused");
    EXPECT_EQ(path("local/../../../x"), "refused");
}

class PlaceTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-place-XXXXXX";
        dir_ = ::mkdtemp(name);
        from_ = dir_ + "/from";
        to_ = {.alloc_dir = dir_ + "/alloc", .path = "web/local/app"};
        for (const char* made : {"/from/bin", "/alloc/web/local", "/alloc/other"})
            ASSERT_TRUE(make_dirs(dir_ + made, 0755));
        ASSERT_TRUE(write_file(from_ + "/bin/run", "new", 0750));
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    Directory source() const { return Directory::open(from_).value(); }
    std::string place() {
        const Status done = place_directory(source(), to_);
        return done ? "ok" : done.error().message();
    }
    std::string there(const std::string& path) {
        return read_file(dir_ + "/alloc/web/local/" + path).value_or("(none)");
    }
    std::string dir_, from_;
    Placement to_;
};

TEST_F(PlaceTest, MergesIntoAnExistingDirectory) {
    ASSERT_TRUE(make_dirs(dir_ + "/alloc/web/local/app/bin", 0755));
    ASSERT_TRUE(write_file(dir_ + "/alloc/web/local/app/bin/run", "old"));
    ASSERT_TRUE(write_file(dir_ + "/alloc/web/local/app/bin/kept", "kept"));
    fs::create_symlink("bin/run", from_ + "/start");
    EXPECT_EQ(place(), "ok");
    EXPECT_EQ(there("app/start"), "new");
    EXPECT_EQ(there("app/bin/kept"), "kept");
    struct stat st {};
    ASSERT_EQ(::stat((dir_ + "/alloc/web/local/app/bin/run").c_str(), &st), 0);
    EXPECT_EQ(st.st_mode & 07777, 0750u);
}

TEST_F(PlaceTest, ChownsToTheTaskUser) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    to_.owner = Owner{1234, 1235};
    fs::create_hard_link(from_ + "/bin/run", from_ + "/same");
    EXPECT_EQ(place(), "ok");
    for (const char* path : {"app", "app/bin", "app/bin/run"}) {
        struct stat st {};
        ASSERT_EQ(::stat((dir_ + "/alloc/web/local/" + path).c_str(), &st), 0);
        EXPECT_EQ(st.st_uid, 1234u) << path;
        EXPECT_EQ(st.st_gid, 1235u) << path;
    }
    to_.path = "web";
    EXPECT_EQ(place(), "ok");
    EXPECT_EQ(Directory::open(dir_ + "/alloc/web").value().self().owner.uid, 0u);
}

// secrets/ is a tmpfs, so files cannot be renamed into it.
TEST_F(PlaceTest, IsCopiedToAnotherFileSystem) {
    char name[] = "/dev/shm/drover-place-XXXXXX";
    const std::string memory = ::mkdtemp(name);
    fs::create_symlink("bin/run", from_ + "/start");
    to_.alloc_dir = memory;
    ASSERT_TRUE(make_dirs(memory + "/web", 0755));
    for (const char* text : {"new", "newer"}) {
        ASSERT_TRUE(write_file(from_ + "/bin/run", text, 0750));
        EXPECT_EQ(place(), "ok");
        EXPECT_EQ(read_file(memory + "/web/local/app/start").value_or("(none)"), text);
        EXPECT_EQ(list_dir(memory + "/web/local/app/bin").value_or(std::vector<std::string>()),
                  std::vector<std::string>{"run"});
    }
    struct stat st {};
    ASSERT_EQ(::stat((memory + "/web/local/app/bin/run").c_str(), &st), 0);
    EXPECT_EQ(st.st_mode & 07777, 0750u);
    EXPECT_TRUE(remove_tree(memory));
}

TEST_F(PlaceTest, LinksMayPointAnywhereAndAreNotFollowed) {
    const std::string outside = dir_ + "/alloc/other";
    const std::map<std::string, std::string> links{
        {"a", "z/.."}, {"z", "."}, {"u", "."}, {"x", "u/.."}, {"out", outside}};
    for (const auto& [name, target] : links) fs::create_symlink(target, from_ + "/" + name);
    to_.owner = Owner{1234, 1235};
    const auto before = Directory::open(outside).value();
    ASSERT_EQ(place(), "ok");
    for (const auto& [name, target] : links)
        EXPECT_EQ(fs::read_symlink(dir_ + "/alloc/web/local/app/" + name), target);

    // Place further artifacts over the symlink "out". A directory of that name is refused, and a file
    // replaces the link.
    ASSERT_TRUE(make_dirs(from_ + "/out/deeper", 0755));
    EXPECT_TRUE(place().ends_with("/app/out\" is a symbolic link"));
    ASSERT_TRUE(remove_tree(from_ + "/out"));
    ASSERT_TRUE(write_file(from_ + "/out", "file"));
    EXPECT_EQ(place(), "ok");
    EXPECT_EQ(there("app/out"), "file");

    EXPECT_TRUE(fs::is_empty(outside));
    const auto after = Directory::open(outside).value();
    EXPECT_EQ(after.self().owner, before.self().owner);
    EXPECT_EQ(after.self().mode, before.self().mode);
}

TEST_F(PlaceTest, NothingIsMovedIfAnEntryIsRefused) {
    ASSERT_EQ(::mkfifo((from_ + "/pipe").c_str(), 0600), 0);
    EXPECT_EQ(place(), "\"pipe\" is not a file, directory or link");
    EXPECT_TRUE(fs::is_empty(dir_ + "/alloc/web/local"));
}

TEST_F(PlaceTest, NothingLandsInAPrivateDirectory) {
    ASSERT_TRUE(make_dirs(dir_ + "/alloc/web/private", 0700));
    ASSERT_TRUE(make_dirs(from_ + "/private/inner", 0755));
    fs::create_symlink("../private", dir_ + "/alloc/web/local/in");
    fs::create_symlink("..", dir_ + "/alloc/web/local/up");
    for (const char* path : {"web", "other", "web/private", "other/private/a", "web/local/in",
                             "web/local/in/a", "web/local/up"}) {
        to_.path = path;
        EXPECT_NE(place().find("/private\" is reserved"), std::string::npos) << path;
        to_.path += "/private";
        EXPECT_FALSE(place_file(source(), "bin/run", to_)) << path;
    }
    EXPECT_TRUE(fs::is_empty(dir_ + "/alloc/web/private"));
    EXPECT_TRUE(fs::is_empty(dir_ + "/alloc/other"));
    ASSERT_TRUE(make_dirs(dir_ + "/alloc/alloc", 0755));
    for (const char* path : {"web/local", "alloc"}) {
        to_.path = path;
        EXPECT_EQ(place(), "ok") << path;
    }
}

TEST_F(PlaceTest, TheDestinationMayHaveLinksButNoneThatLeadsElsewhere) {
    ASSERT_TRUE(make_dirs(dir_ + "/alloc/web/local/app-1", 0755));
    fs::create_symlink("app-1", dir_ + "/alloc/web/local/app");
    EXPECT_EQ(place(), "ok");
    EXPECT_EQ(there("app-1/bin/run"), "new");
    fs::remove(dir_ + "/alloc/web/local/app");
    fs::create_symlink("../../other", dir_ + "/alloc/web/local/app");
    EXPECT_EQ(place(), "\"/local/app\" escapes its directory");
    EXPECT_TRUE(fs::is_empty(dir_ + "/alloc/other"));
}

TEST_F(PlaceTest, PlacesAFileButNotOverADirectory) {
    to_.path = "web/local/conf/app.ini";
    ASSERT_TRUE(place_file(source(), "bin/run", to_));
    EXPECT_EQ(there("conf/app.ini"), "new");
    ASSERT_TRUE(write_file(from_ + "/bin/run", "newer"));
    to_.path = "web/local/conf";
    EXPECT_EQ(place_file(source(), "bin/run", to_).error().message(),
              "\"conf\" is a directory in the destination, not a file");
}

TEST_F(PlaceTest, WorksWhereAProfileRefusesOpenat2) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    fs::create_symlink("bin/run", from_ + "/start");
    std::thread([this] {
        EXPECT_TRUE(refuse_calls({{SYS_openat2, EPERM}}));
        EXPECT_EQ(place(), "ok");
        fs::create_symlink(dir_ + "/alloc/other", dir_ + "/alloc/web/local/link");
        to_.path = "web/local/link";
        EXPECT_NE(place(), "ok");
    }).join();
    EXPECT_EQ(there("app/start"), "new");
}

}  // namespace
}  // namespace drover::agent
