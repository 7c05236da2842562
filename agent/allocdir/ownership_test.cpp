// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/ownership.h"

#include <gtest/gtest.h>

#include "agent/allocdir/alloc_dir.h"
#include "base/files.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

class InheritFiles : public testing::Test {
 protected:
    static constexpr Owner kOld{4242, 4242}, kNew{4343, 4343}, kRoot{};

    void SetUp() override {
        if (::geteuid() != 0) GTEST_SKIP() << "needs root";
        ASSERT_TRUE(make_dirs(root_));
        ASSERT_TRUE(dir_.build());
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(root_)); }

    Directory alloc() const { return Directory::open(dir_.path()).value(); }
    void put(const char* path, Owner owner) const { ASSERT_TRUE(alloc().create(path, {0600, owner})); }
    Owner owner_of(const char* path) const { return alloc().find(path).value().owner; }
    void start(Owner owner, bool takes_root_files = true) const {
        const auto is_sibling = [this](uid_t uid) { return uid == sibling_; };
        ASSERT_TRUE(inherit_files(dir_.path(), {"web", owner, takes_root_files, is_sibling}));
        ASSERT_TRUE(dir_.build_task("web", owner, Reach::OfImageAsUser));
    }

    const std::string root_ = "/tmp/drover-ownership-" + new_uuid();
    const AllocDir dir_{root_, "a1"};
    uid_t sibling_ = 1;
};

TEST_F(InheritFiles, RootsFilesFromAnEarlierVersionAreTakenOnce) {
    ASSERT_TRUE(dir_.build_task("web", kNew, Reach::OfImage));
    const auto taken = {"web/local/a", "web/secrets/a", "web/tmp/a", "alloc/a", "alloc/data/a"};
    for (const char* path : taken) put(path, kRoot);
    put("alloc/logs/a", kRoot);
    start(kNew);
    for (const char* path : taken) EXPECT_EQ(owner_of(path), kNew) << path;
    put("alloc/data/later", kRoot);
    start(kNew);
    for (const char* path : {"alloc/logs", "alloc/logs/a", "alloc/data/later"})
        EXPECT_EQ(owner_of(path), kRoot) << path;
}

TEST_F(InheritFiles, OtherDriversLeaveRootsFiles) {
    ASSERT_TRUE(dir_.build_task("web", kNew, Reach::OfImage));
    put("web/local/a", kRoot);
    start(kNew, false);
    EXPECT_EQ(owner_of("web/local/a"), kRoot);
}

TEST_F(InheritFiles, LinkTargetsKeepTheirOwner) {
    ASSERT_TRUE(dir_.build_task("web", kNew, Reach::OfImage));
    for (const char* path : {"soft", "hard"}) put(path, kRoot);
    ASSERT_TRUE(alloc().symlink("../../soft", "web/local/file"));
    ASSERT_TRUE(alloc().symlink("../..", "web/local/dir"));
    ASSERT_TRUE(alloc().hard_link("hard", alloc(), "web/local/hard"));
    start(kNew);
    for (const char* path : {"", "soft", "hard"}) EXPECT_EQ(owner_of(path), kRoot) << path;
}

TEST_F(InheritFiles, ASiblingKeepsItsSharedFiles) {
    start(kOld);
    for (const char* path : {"web/local/a", "alloc/data/a"}) put(path, kOld);
    sibling_ = kOld.uid;
    start(kNew);
    EXPECT_EQ(owner_of("web/local/a"), kNew);
    EXPECT_EQ(owner_of("alloc/data/a"), kOld);
}

}  // namespace
}  // namespace drover::agent
