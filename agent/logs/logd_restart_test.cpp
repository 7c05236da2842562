// SPDX-License-Identifier: Apache-2.0
// The start, death and end of logd's two processes.
#include <gtest/gtest.h>
#include <signal.h>

#include <future>

#include "agent/testing/logd_fixture.h"
#include "base/subprocess.h"
#include "base/sys/proc.h"

namespace drover::agent {
namespace {

TEST_F(LogdTest, ContinuesAfterTheWorkerDies) {
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    for (int i = 0; i < 10; ++i) {
        kill_worker();
        ASSERT_TRUE(write_all(fd.get(), fmt::format("{}\n", i)));
        ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    }
    EXPECT_EQ(file("web.stdout.0"), "0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n");
}

TEST_F(LogdTest, KeeperStartsAWorkerWhileTheAgentIsDead) {
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    const pid_t worker = client_->worker_pid(), keeper = client_->keeper_pid();
    ASSERT_GT(worker, 1);
    client_.reset();
    ASSERT_EQ(::kill(worker, SIGKILL), 0);
    ASSERT_TRUE(write_all(fd.get(), "agent is dead\n"));
    EXPECT_TRUE(eventually([&] { return file("web.stdout.0") == "agent is dead\n"; }));
    reopen();
    EXPECT_EQ(client_->keeper_pid(), keeper);
    EXPECT_NE(client_->worker_pid(), worker);
}

TEST_F(LogdTest, ANewKeeperTakesOverFromADeadOne) {
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    for (int i = 0; i < 5; ++i) {
        const pid_t keeper = client_->keeper_pid();
        ASSERT_GT(keeper, 1);
        ASSERT_EQ(::kill(keeper, SIGKILL), 0);
        ASSERT_TRUE(write_all(fd.get(), fmt::format("{}\n", i)));  // the worker still holds the FIFO
        ASSERT_TRUE(eventually([&] {
            pid_t now = client_->keeper_pid();
            return now != 0 && now != keeper;
        }));
        // And the FIFO is in its hands: with every worker dead the writer still has a reader.
        kill_worker();
        ASSERT_TRUE(eventually([&] {
            auto held = client_->status();  // by the next worker
            return held && held->size() == 1;
        }));
        ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    }
    EXPECT_EQ(file("web.stdout.0"), "0\n1\n2\n3\n4\n");
}

// A dead keeper's worker may begin to listen only after the next keeper has looked for it.
TEST_F(LogdTest, AKeeperThatExitsStopsAnOrphanedWorker) {
    const pid_t keeper = client_->keeper_pid(), worker = client_->worker_pid();
    ASSERT_GT(keeper, 1);
    ASSERT_GT(worker, 1);
    ASSERT_EQ(::kill(keeper, SIGSTOP), 0);
    ASSERT_TRUE(eventually([&] { return sys::read_proc_stat(keeper).state == 'T'; }));
    ASSERT_EQ(::kill(worker, SIGKILL), 0);
    ASSERT_TRUE(eventually([&] { return sys::read_proc_stat(worker).state == 'Z'; }));
    auto orphan = std::async(std::launch::async, [&] {
        return run_command({binary(), "worker", dir_ + "/state"}, {.timeout_ns = 20 * kSecond});
    });
    ASSERT_TRUE(eventually([&] { return client_->worker_pid() != 0; }));
    client_.reset();
    ASSERT_EQ(::kill(keeper, SIGTERM), 0);
    ASSERT_EQ(::kill(keeper, SIGCONT), 0);
    const auto ended = orphan.get();
    EXPECT_TRUE(ended && ended->exit_code == 0);
    reopen();
}

// One that waited for its turn would stay when the first is told to end.
TEST_F(LogdTest, ASecondKeeperEndsBeforeItsStarterDoes) {
    const std::string words = std::string("keeper") + '\0' + dir_;
    const auto keepers = [&] {
        int count = 0;
        const auto pids = *list_dir("/proc");
        for (const std::string& pid : pids)
            count += read_file(fmt::format("/proc/{}/cmdline", pid)).value_or("").find(words) != std::string::npos;
        return count;
    };
    const pid_t first = client_->keeper_pid();
    EXPECT_EQ(keepers(), 1);
    auto second = run_command({binary(), "keeper", dir_ + "/state"}, {.timeout_ns = 10 * kSecond});
    ASSERT_TRUE(second) << second.error().message();
    EXPECT_EQ(keepers(), 1);
    EXPECT_EQ(client_->keeper_pid(), first);
    ASSERT_TRUE(client_->shutdown());
    EXPECT_EQ(keepers(), 0);
}

// As every process that is left when the machine goes down; the agent has ended before.
TEST_F(LogdTest, EndsAfterTheLastWriterWhenItIsTerminated) {
    const LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    const pid_t keeper = client_->keeper_pid(), worker = client_->worker_pid();
    ASSERT_GT(keeper, 1);
    const auto lives = [](pid_t pid) { return path_exists(fmt::format("/proc/{}", pid)); };
    client_.reset();
    for (const pid_t pid : {keeper, worker}) ASSERT_EQ(::kill(pid, SIGTERM), 0);
    for (const char* line : {"stopping\n", "stopped\n"}) {
        ASSERT_TRUE(write_all(fd.get(), line));
        ASSERT_TRUE(eventually([&] { return ends_with(file("web.stdout.0"), line); }));
    }
    EXPECT_TRUE(lives(keeper));
    fd.reset();
    EXPECT_TRUE(eventually([&] { return !lives(keeper) && !lives(worker); }));
    reopen();
}

}  // namespace
}  // namespace drover::agent
