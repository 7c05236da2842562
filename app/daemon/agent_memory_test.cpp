// SPDX-License-Identifier: Apache-2.0
// Tests how the agent finds its memory limit and measures its use.
#include "daemon/agent_memory.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "base/uuid.h"
#include "tests/support/eventually.h"

namespace drover::daemon {
namespace {

class CgroupMemoryLimit : public ::testing::Test {
 protected:
    void TearDown() override { std::filesystem::remove_all(root_); }
    void write(const std::string& file, const std::string& text) const {
        std::filesystem::create_directories((root_ / file).parent_path());
        std::ofstream(root_ / file) << text << "\n";
    }

    const std::filesystem::path root_ = std::filesystem::temp_directory_path() / new_uuid();
};

TEST_F(CgroupMemoryLimit, IsTheLowestOfAllAncestorsOnV2) {
    const cgroup::Layout layout{cgroup::Version::V2, root_, {}};
    const std::string membership = "0::/system.slice/drover.service\n";
    write("system.slice/drover.service/memory.max", "max");
    write("other.slice/memory.max", "1");
    EXPECT_EQ(cgroup_memory_limit(layout, membership), UINT64_MAX);
    write("system.slice/memory.max", "3000");
    EXPECT_EQ(cgroup_memory_limit(layout, membership), 3000U);
    write("system.slice/drover.service/memory.high", "2000");
    EXPECT_EQ(cgroup_memory_limit(layout, membership), 2000U);
}

TEST_F(CgroupMemoryLimit, FollowsTheMemoryHierarchyOnV1) {
    const cgroup::Layout layout{cgroup::Version::V1, "", {{"memory", root_}}};
    const std::string membership = "5:cpu,cpuacct:/other\n4:memory:/docker/a:b\n0::/other\n";
    write("other/memory.limit_in_bytes", "1");
    write("memory.limit_in_bytes", "3000");
    EXPECT_EQ(cgroup_memory_limit(layout, membership), 3000U) << "a container's cgroup is its root";
    write("docker/a:b/memory.limit_in_bytes", "2000");
    EXPECT_EQ(cgroup_memory_limit(layout, membership), 2000U);
    EXPECT_EQ(cgroup_memory_limit(cgroup::Layout(), membership), UINT64_MAX);
}

TEST(MeasuredMemoryBudget, SeesAllocationsAndTheConfiguredLimit) {
    constexpr uint64_t kBytes = 64U << 20U;
    const auto budget = measured_memory_budget(512);
    const auto before = budget.use();
    EXPECT_EQ(before.limit, 512U << 20U);
    const std::string held(kBytes, 'x');
    EXPECT_TRUE(test_support::eventually([&] { return budget.use().used > before.used + held.size() / 2; }));
}

}  // namespace
}  // namespace drover::daemon
