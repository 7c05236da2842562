// SPDX-License-Identifier: Apache-2.0
// Tests watching and signalling children and unrelated processes, also when seccomp blocks pidfds.
#include "base/process_exit.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <thread>

#include "base/launch.h"
#include "tests/support/refuse_calls.h"

namespace drover {
namespace {

// The parameter is the errno that pidfd calls fail with, or 0 to allow them.
class ProcessExit : public ::testing::TestWithParam<int> {
 protected:
    // Runs `work` while a seccomp filter makes pidfd calls fail, if the test parameter asks for that. It uses
    // a separate thread, because the filter cannot be removed.
    static void with_refusal(const std::function<void()>& work) {
        std::thread([&] {
            if (GetParam() != 0) {
                ASSERT_TRUE(
                    refuse_calls({{SYS_pidfd_open, GetParam()}, {SYS_pidfd_send_signal, GetParam()}}));
            }
            work();
        }).join();
    }
    static bool ended(const UniqueFd& fd, int timeout_ms) {
        pollfd item{fd.get(), POLLIN, 0};
        return ::poll(&item, 1, timeout_ms) == 1;
    }
};

TEST_P(ProcessExit, WatchesAndSignalsChild) {
    with_refusal([] {
        const Launch what{.argv = {"sleep", "1000"}};
        auto child = launch(what);
        ASSERT_TRUE(child) << child.error().message();
        EXPECT_FALSE(ended(child->pidfd, 0));
        EXPECT_TRUE(signal_process(child->pidfd.get(), child->pid, SIGTERM));
        EXPECT_TRUE(ended(child->pidfd, 20'000));
        int status = 0;
        EXPECT_EQ(::waitpid(child->pid, &status, 0), child->pid);  // left for us to reap
        EXPECT_EQ(WTERMSIG(status), SIGTERM);
        EXPECT_FALSE(watch_process_exit(child->pid));
    });
}

TEST_P(ProcessExit, WatchesAndSignalsUnrelatedProcess) {
    with_refusal([] {
        int ends[2];
        ASSERT_EQ(::pipe2(ends, O_CLOEXEC), 0);
        const UniqueFd output(ends[0]);
        UniqueFd output_writer(ends[1]);
        const Launch what{.argv = {"sh", "-c", "sleep 1000 & echo $!"},
                          .descriptors = {-1, output_writer.get(), 2}};
        auto parent = launch(what);
        ASSERT_TRUE(parent) << parent.error().message();
        output_writer.reset();
        char digits[32] = {};
        ASSERT_GT(::read(output.get(), digits, sizeof digits - 1), 0);
        const pid_t orphan = std::atoi(digits);
        EXPECT_EQ(::waitpid(parent->pid, nullptr, 0), parent->pid);

        auto watched = watch_process_exit(orphan);
        ASSERT_TRUE(watched) << watched.error().message();
        EXPECT_FALSE(ended(*watched, 0));
        EXPECT_TRUE(signal_process(watched->get(), orphan, SIGKILL));
        EXPECT_TRUE(ended(*watched, 20'000));
    });
}

INSTANTIATE_TEST_SUITE_P(Refused, ProcessExit, ::testing::Values(0, ENOSYS, EPERM), [](const auto& info) {
    return info.param == 0 ? "Nothing" : info.param == EPERM ? "EPERM" : "ENOSYS";
});

}  // namespace
}  // namespace drover
