// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/shared_roots.h"

#include <gtest/gtest.h>

#include "base/files.h"
#include "base/uuid.h"

namespace drover::drivers::oci {
namespace {

class SharedRootDirectories : public testing::Test {
 protected:
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }

    std::string start(const std::string& task, const std::string& layout) {
        EXPECT_TRUE(make_dirs(join_path(dir_, task)));
        const auto build = [this](const std::string& root) -> Status {
            ++builds_;
            EXPECT_FALSE(path_exists(root));
            DROVER_CHECK(make_dirs(root));
            return fails_ ? Status(Error(Code::ResourceExhausted, "the disk is full")) : Status();
        };
        return roots_.acquire(layout, join_path(dir_, task), build).value_or("");
    }
    void end(const std::string& task) const {
        EXPECT_TRUE(remove_tree(join_path(dir_, task)));
        roots_.remove_unused();
    }

    const std::string dir_ = "/tmp/drover-roots-" + new_uuid();
    const SharedRoots roots_{dir_ + "/roots"};
    int builds_ = 0;
    bool fails_ = false;
};

TEST_F(SharedRootDirectories, ARootIsBuiltOnceAndEndsWithItsLastTask) {
    const std::string root = start("a", "sweep");
    EXPECT_EQ(start("a", "sweep"), root);
    EXPECT_EQ(start("b", "sweep"), root);
    EXPECT_EQ(builds_, 1);
    const std::string other = start("c", "other");
    end("a");
    EXPECT_TRUE(path_exists(root));
    end("b");
    EXPECT_FALSE(path_exists(root));
    EXPECT_TRUE(path_exists(other));
}

TEST_F(SharedRootDirectories, AnIncompleteRootIsNeverUsed) {
    fails_ = true;
    EXPECT_EQ(start("a", "sweep"), "");
    fails_ = false;
    EXPECT_NE(start("b", "sweep"), "");
    EXPECT_EQ(builds_, 2);
}

}  // namespace
}  // namespace drover::drivers::oci
