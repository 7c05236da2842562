// SPDX-License-Identifier: Apache-2.0
// Uses a directory in place of the kernel's tree. tests/host/resources_test.py tests the effect under
// pressure.
#include "cgroup/protection.h"

#include <gtest/gtest.h>

#include "base/files.h"

namespace drover::cgroup {
namespace {

TEST(MemoryProtection, EachAncestorGetsTheSumOfItsChildren) {
    Layout layout;
    layout.version = Version::V2;
    layout.root2 = ::testing::TempDir() + "drover-protection-XXXXXX";
    ASSERT_NE(::mkdtemp(layout.root2.data()), nullptr);
    const auto file = [&](const std::string& group) {
        return fmt::format("{}/{}/memory.low", layout.root2, group);
    };
    for (const auto& [group, low] :
         std::map<std::string, std::string>{{"a", "0"},
                                            {"a/other", "1000"},
                                            {"a/drover", "999"},
                                            {"a/drover/web", "200"},
                                            {"a/drover/web/container", "200"},
                                            {"a/drover/share.slice", "0"},
                                            {"a/drover/share.slice/db.scope", "30"}}) {
        ASSERT_TRUE(make_dirs(join_path(layout.root2, group)));
        ASSERT_TRUE(write_file(file(group), low + "\n"));
    }
    EXPECT_EQ(sum_reservations("a/drover", layout), 230U);
    ASSERT_TRUE(protect_memory("a/drover", 230, layout));
    EXPECT_EQ(read_file(file("a/drover/share.slice")).value_or(""), "30");
    EXPECT_EQ(read_file(file("a/drover")).value_or(""), "230");
    EXPECT_EQ(read_file(file("a")).value_or(""), "1230");

    ASSERT_TRUE(write_file(file("a"), "5230"));  // the operator adds to it
    ASSERT_TRUE(protect_memory("a/drover", 0, layout));
    EXPECT_EQ(read_file(file("a")).value_or(""), "5000");
    EXPECT_TRUE(remove_tree(layout.root2));
}

}  // namespace
}  // namespace drover::cgroup
