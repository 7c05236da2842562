// SPDX-License-Identifier: Apache-2.0
// The groups of tasks whose drivers want one made.
#include "agent/task/task_scope.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

// In a directory that stands for the v2 hierarchy.
TEST(TaskScope, IsMadeOnceAndGoesWithTheAllocation) {
    char name[] = "/tmp/drover-scope-XXXXXX";
    ASSERT_NE(::mkdtemp(name), nullptr);
    const cgroup::Layout layout{.version = cgroup::Version::V2, .root2 = name, .hierarchies = {}};
    const std::string shared = std::string(name) + "/drover/share.slice/a1.web.scope";
    for (int start = 0; start < 2; ++start) {
        const auto made = make_task_scope("drover", "a1", "web", {.cpuset_cpus = ""}, layout);
        ASSERT_TRUE(made) << made.error().message();
        EXPECT_EQ(*made, shared);
        EXPECT_TRUE(path_exists(shared));
    }
    // Its cores are set by the agent, so a kernel that cannot do that is an error with the file's name.
    const auto reserved = make_task_scope("drover", "a1", "db", {.cpuset_cpus = "0,2"}, layout);
    ASSERT_FALSE(reserved);
    EXPECT_NE(reserved.error().message().find("/drover/reserve.slice/a1.db.scope/cpuset.cpus"), std::string::npos)
        << reserved.error().message();
    EXPECT_TRUE(remove_task_scopes("drover", "a1", {"web", "db", "other"}, layout));
    EXPECT_FALSE(path_exists(shared));
    EXPECT_FALSE(path_exists(std::string(name) + "/drover/reserve.slice/a1.db.scope"));
    const cgroup::Layout v1{.version = cgroup::Version::V1, .root2 = "", .hierarchies = {}};
    EXPECT_EQ(*make_task_scope("drover", "a1", "web", {.cpuset_cpus = ""}, v1), "");
    EXPECT_TRUE(remove_tree(name));
}

TEST(TaskScope, NothingGoesOnInOneThatGoes) {
    cgroup::Layout layout = cgroup::mounted();
    if (const std::string* hybrid = layout.hierarchy("unified"))
        layout = {.version = cgroup::Version::V2, .root2 = *hybrid, .hierarchies = {}};
    if (layout.version != cgroup::Version::V2 || ::access(layout.root2.c_str(), W_OK) != 0)
        GTEST_SKIP() << "needs root and a cgroup2 mount";
    const auto controllers = layout.controllers();
    const bool has_cores = std::find(controllers.begin(), controllers.end(), "cpuset") != controllers.end();
    const std::string parent = fmt::format("drover-test-{}", ::getpid()), cores = has_cores ? "0" : "";
    const auto made = make_task_scope(parent, "a1", "web", {.cpuset_cpus = cores}, layout);
    ASSERT_TRUE(made) << made.error().message();
    EXPECT_EQ(trim(read_file(*made + "/cpuset.cpus").value_or("")), cores);
    const pid_t forgotten = ::fork();
    if (forgotten == 0) {
        ::alarm(10);  // were it not killed
        ::pause();
        ::_exit(0);
    }
    EXPECT_TRUE(cgroup::Cgroup::open(made->substr(layout.root2.size() + 1), layout)->attach(forgotten));
    EXPECT_TRUE(remove_task_scopes(parent, "a1", {"web"}, layout));
    EXPECT_FALSE(path_exists(*made));
    int status = 0;
    EXPECT_EQ(::waitpid(forgotten, &status, 0), forgotten);
    EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL) << status;
    EXPECT_TRUE(cgroup::Cgroup::open(parent, layout)->remove(kSecond));
}

}  // namespace
}  // namespace drover::agent
