// SPDX-License-Identifier: Apache-2.0
// Tests that tasks run when a container's seccomp profile denies newer system calls. The filter is installed
// on the thread that starts the process host, so all descendants inherit it.
#include <sys/syscall.h>

#include "plugin-sdk/process/process_fixture.h"
#include "tests/support/refuse_calls.h"

namespace drover::sdk {
namespace {

class RefusedCalls : public ProcessTaskTest, public ::testing::WithParamInterface<int> {
 protected:
    void SetUp() override {
        ProcessTaskTest::SetUp();
        if (IsSkipped()) return;
        std::thread([this] {
            // Real seccomp profiles deny clone3 with ENOSYS, because libc falls back to clone only on that
            // error.
            EXPECT_TRUE(refuse_calls({{SYS_clone3, ENOSYS},
                                      {SYS_pidfd_open, GetParam()},
                                      {SYS_pidfd_send_signal, GetParam()},
                                      {SYS_openat2, GetParam()},
                                      {SYS_close_range, GetParam()}}));
            reopen();
            // The first task spawns the process that forks all shims. Start it on this thread, so that the
            // process inherits the seccomp filter.
            EXPECT_EQ(end_of(start(shell("exit 3"))).exit_code, 3);
        }).join();
    }
};

TEST_P(RefusedCalls, TasksStartAndEnd) {
    ProcessSpec spec = shell("trap 'exit 5' TERM; echo up; while :; do sleep 0.01; done");
    auto task = start(spec);
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return output() == "up\n"; }));
    EXPECT_TRUE(task->stop(SIGTERM, 10 * kSecond));
    EXPECT_EQ(end_of(task).exit_code, 5);
}

TEST_P(RefusedCalls, PidFileTasksStartAndEnd) {
    ProcessSpec spec = shell("sleep 1000 & echo $! > '" + dir_ + "/pid'");
    spec.pid_file = dir_ + "/pid";
    auto task = start(spec);
    ASSERT_TRUE(task);
    EXPECT_TRUE(task->signal(SIGUSR1));
    EXPECT_EQ(end_of(task).signal, SIGUSR1);
}

TEST_P(RefusedCalls, AKilledShimIsReplaced) {
    auto task = start(shell("sleep 1000"));
    ASSERT_TRUE(task);
    const pid_t pid = task->pid(), shim = live_shim(task->dir());
    ASSERT_EQ(::kill(shim, SIGKILL), 0);
    ASSERT_TRUE(eventually([&] { return live_shim(task->dir()) != shim; }));
    EXPECT_TRUE(process_alive(pid));
    EXPECT_FALSE(task->status().ended());
    EXPECT_TRUE(task->stop(SIGTERM, 10 * kSecond));
    EXPECT_FALSE(process_alive(pid));
    EXPECT_TRUE(end_of(task).ended());
}

INSTANTIATE_TEST_SUITE_P(Answers, RefusedCalls, ::testing::Values(ENOSYS, EPERM),
                         [](const auto& info) { return info.param == EPERM ? "EPERM" : "ENOSYS"; });

}  // namespace
}  // namespace drover::sdk
