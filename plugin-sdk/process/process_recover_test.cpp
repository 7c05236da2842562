// SPDX-License-Identifier: Apache-2.0
// Tasks whose plugin, shim or machine has died meanwhile.
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/resource.h>

#include "plugin-sdk/process/process_fixture.h"

namespace drover::sdk {
namespace {

// Left alone, the kernel gives what was written a place on the disk after half a minute. True as well where the file
// system does not tell.
bool on_disk(const std::string& path) {
    const UniqueFd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    alignas(fiemap) char space[sizeof(fiemap) + 4 * sizeof(fiemap_extent)] = {};
    auto& map = reinterpret_cast<fiemap&>(space);
    map.fm_length = FIEMAP_MAX_OFFSET;
    map.fm_extent_count = 4;
    if (::ioctl(fd.get(), FS_IOC_FIEMAP, &map) != 0) return errno == EOPNOTSUPP || errno == ENOTTY;
    for (uint32_t i = 0; i < map.fm_mapped_extents; ++i)
        if (map.fm_extents[i].fe_flags & FIEMAP_EXTENT_DELALLOC) return false;
    return map.fm_mapped_extents > 0;
}

TEST_F(ProcessTaskTest, IsFoundAgainByTheNextPlugin) {
    ProcessSpec spec = shell("trap 'exit 5' TERM; echo ready; while :; do sleep 0.01; done");
    pid_t pid;
    {
        auto task = start(spec);
        ASSERT_TRUE(task);
        pid = task->pid();
    }
    reopen();
    EXPECT_EQ(host_->list().value(), std::vector<std::string>{spec.task_id});
    auto task = host_->recover(spec.task_id);
    ASSERT_TRUE(task) << task.error().message();
    EXPECT_EQ((*task)->pid(), pid);
    EXPECT_EQ((*task)->status().phase, ProcessPhase::Running);
    ASSERT_TRUE(eventually([&] { return output() == "ready\n"; }));
    EXPECT_TRUE((*task)->stop(SIGTERM, 10 * kSecond));
    EXPECT_EQ(end_of(*task).exit_code, 5);
    reopen();
    task = host_->recover(spec.task_id);  // ended while nobody looked
    ASSERT_TRUE(task);
    EXPECT_EQ((*task)->status().exit_code, 5);
}

TEST_F(ProcessTaskTest, ReportsAnExitThatCannotBeWrittenAlsoToTheNextPlugin) {
    const ProcessSpec spec = shell("trap 'exit 5' TERM; echo ready; while :; do sleep 0.01; done");
    auto task = start(spec);
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return output() == "ready\n"; }));
    const rlimit no_writes{0, 0};
    ASSERT_EQ(::prlimit(live_shim(task->dir()), RLIMIT_FSIZE, &no_writes, nullptr), 0);
    ASSERT_TRUE(task->signal(SIGTERM));
    EXPECT_EQ(end_of(task).exit_code, 5);
    reopen();
    task = host_->recover(spec.task_id).value();
    EXPECT_EQ(task->status().exit_code, 5);
    EXPECT_TRUE(task->destroy(false));
}

TEST_F(ProcessTaskTest, ArgumentsAndEnvironmentMayBeKeptElsewhere) {
    ProcessSpec spec = shell("echo $0 $WORD; exec sleep 60");
    spec.args.emplace_back("secret-argument");
    spec.env.emplace_back("WORD=secret-variable");
    spec.words_file = dir_ + "/words";
    auto task = start(spec);
    ASSERT_TRUE(task);
    EXPECT_TRUE(eventually([&] { return output() == "secret-argument secret-variable\n"; }));
    EXPECT_EQ(read_file(task->dir() + "/task")->find("secret"), std::string::npos);

    // Whoever takes over knows them, shim and plugin having died, or does without.
    ::kill(live_shim(task->dir()), SIGKILL);
    task.reset();
    reopen();
    auto found = host_->recover(spec.task_id);
    ASSERT_TRUE(found) << found.error().message();
    auto program = (*found)->exec_program({"/bin/true"});
    ASSERT_TRUE(program) << program.error().message();
    EXPECT_EQ(program->env, spec.env);
    ASSERT_TRUE(remove_tree(spec.words_file));
    EXPECT_FALSE((*found)->exec_program({"/bin/true"}));
    ::kill(live_shim((*found)->dir()), SIGKILL);
    EXPECT_TRUE((*found)->stop(SIGTERM, 10 * kSecond));
}

TEST_F(ProcessTaskTest, ItsEndOutlivesTheMachine) {
    // The kernel writes dirty pages back after 30 s, which would hide a missing sync.
    constexpr std::chrono::seconds kBeforeWriteback{20};
    auto told = start(shell("exit 4"));
    ASSERT_TRUE(told);
    EXPECT_EQ(end_of(told).exit_code, 4);
    EXPECT_TRUE(test_support::eventually_within(kBeforeWriteback, [&] {
        return on_disk(told->dir() + "/task");
    })) << "by the plugin";

    auto task = start(shell("while [ ! -e " + dir_ + "/go ]; do sleep 0.01; done; exit 5"));
    ASSERT_TRUE(task);
    const std::string file = task->dir() + "/task";
    task.reset();
    told.reset();
    host_.reset();
    ASSERT_TRUE(write_file(dir_ + "/go", ""));
    EXPECT_TRUE(test_support::eventually_within(kBeforeWriteback, [&] { return on_disk(file); }))
        << "by the shim, with nobody there to tell";
    reopen();
}

TEST_F(ProcessTaskTest, KnowsNothingOfWhatNeverWas) {
    EXPECT_EQ(host_->recover("no/such/task").error().code(), Code::NotFound);
    // A plugin killed between the intent and the shim: nothing ran, nothing stays.
    std::string dir = host_->task_dir("half");
    ASSERT_TRUE(make_dirs(dir));
    ASSERT_TRUE(write_file(dir + "/task", "garbage"));
    EXPECT_EQ(host_->recover("half").error().code(), Code::NotFound);
    EXPECT_FALSE(path_exists(dir));
}

TEST_F(ProcessTaskTest, LeavesATaskOfAnEarlierBuildAlone) {
    const std::string dir = host_->task_dir("old");
    ASSERT_TRUE(make_dirs(dir));
    ASSERT_TRUE(write_file(dir + "/spec", "as it was"));
    EXPECT_EQ(host_->recover("old").error().code(), Code::FailedPrecondition);
    EXPECT_TRUE(path_exists(dir + "/spec"));
    EXPECT_TRUE(remove_tree(dir));
}

TEST_F(ProcessTaskTest, SurvivesItsShimBeingKilled) {
    auto task = start(shell("trap 'exit 9' TERM; echo ready; while :; do sleep 0.01; done"));
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return output(); }, "ready\n"));
    const pid_t pid = task->pid();
    for (uint32_t round = 1; round <= 5; ++round) {
        const pid_t shim = live_shim(task->dir());
        ASSERT_GT(shim, 1);
        ASSERT_EQ(::kill(shim, SIGKILL), 0);
        ASSERT_TRUE(eventually([&] {
            pid_t now = live_shim(task->dir());
            return now != shim && process_alive(now);
        }));
        EXPECT_TRUE(process_alive(pid));
    }
    EXPECT_TRUE(task->stop(SIGTERM, 10 * kSecond));
    ProcessStatus status = end_of(task);
    EXPECT_EQ(status.phase, ProcessPhase::Exited) << status.message;
    EXPECT_EQ(status.exit_code, 9);
    EXPECT_EQ(status.pid, pid);
    EXPECT_EQ(status.adopted, 5u);
}

TEST_F(ProcessTaskTest, StartsTasksAfterTheirServerWasKilled) {
    auto first = start(shell("sleep 1000"));
    ASSERT_TRUE(first);
    const pid_t shim = sys::read_proc_stat(first->pid()).parent;
    const pid_t server = sys::read_proc_stat(shim).parent;
    ASSERT_GT(server, 1);
    ASSERT_EQ(::kill(server, SIGKILL), 0);
    ASSERT_TRUE(eventually([&] { return !process_alive(server); }));
    auto second = start(shell("exit 4"));
    ASSERT_TRUE(second);
    EXPECT_EQ(end_of(second).exit_code, 4);
    EXPECT_TRUE(process_alive(shim));
    EXPECT_TRUE(first->stop(SIGTERM, 5 * kSecond));
    EXPECT_EQ(end_of(first).signal, SIGTERM);
}

TEST_F(ProcessTaskTest, StartsATaskWhoseOrderWasLostWithTheServer) {
    auto first = start(shell("exit 0"));
    ASSERT_TRUE(first);
    end_of(first);
    auto held = start(shell("sleep 1000"));
    ASSERT_TRUE(held);
    const pid_t server = sys::read_proc_stat(sys::read_proc_stat(held->pid()).parent).parent;
    ASSERT_EQ(::kill(server, SIGSTOP), 0);
    std::thread killer([&] {
        ::usleep(200'000);  // the order has been given, and nobody takes it
        ::kill(server, SIGKILL);
    });
    auto task = start(shell("exit 4"));
    killer.join();
    ASSERT_TRUE(task);
    EXPECT_EQ(end_of(task).exit_code, 4);
    EXPECT_TRUE(held->stop(SIGTERM, 5 * kSecond));
}

TEST_F(ProcessTaskTest, KillsTheGroupWithoutCgroupsAfterItsShimWasKilled) {
    ProcessSpec spec = shell("trap 'exit 9' TERM; sleep 1000 & echo $!; wait");
    spec.cgroup.clear();
    auto task = start(spec);
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return output().ends_with("\n"); }));
    const pid_t child = static_cast<pid_t>(parse_int(trim(output())).value_or(0));
    ASSERT_TRUE(process_alive(child));
    const pid_t shim = live_shim(task->dir());
    ASSERT_EQ(::kill(shim, SIGKILL), 0);
    ASSERT_TRUE(eventually([&] { return live_shim(task->dir()) != shim && process_alive(live_shim(task->dir())); }));
    EXPECT_TRUE(task->stop(SIGTERM, 5 * kSecond));
    EXPECT_EQ(end_of(task).exit_code, 9);
    EXPECT_TRUE(eventually([&] { return !process_alive(child); }));
}

TEST_F(ProcessTaskTest, LearnsAnExitThatHappenedWhileTheShimWasDead) {
    auto task = start(shell("while [ ! -e '" + dir_ + "/go' ]; do sleep 0.005; done; exit 11"));
    ASSERT_TRUE(task);
    // Shim and task die in the same moment: the plugin's pidfd is what is left to ask.
    const pid_t shim = live_shim(task->dir());
    ASSERT_EQ(::kill(shim, SIGSTOP), 0);
    ASSERT_TRUE(write_file(dir_ + "/go", ""));
    const pid_t pid = task->pid();
    ASSERT_TRUE(eventually([&] { return !process_alive(pid); }));
    ASSERT_EQ(::kill(shim, SIGKILL), 0);
    ProcessStatus status = end_of(task);
    EXPECT_EQ(status.phase, ProcessPhase::Exited) << status.message;
    EXPECT_EQ(status.exit_code, 11);
}

TEST_F(ProcessTaskTest, SaysHonestlyThatAnExitWasNotSeen) {
    ProcessSpec spec = shell("while [ ! -e '" + dir_ + "/go' ]; do sleep 0.005; done; exit 12");
    pid_t pid, shim;
    std::string dir;
    {
        auto task = start(spec);
        ASSERT_TRUE(task);
        pid = task->pid();
        shim = live_shim(task->dir());
        dir = task->dir();
    }
    host_.reset();  // plugin and shim gone, then the task ends
    ASSERT_EQ(::kill(shim, SIGKILL), 0);
    ASSERT_TRUE(write_file(dir_ + "/go", ""));
    ASSERT_TRUE(eventually([&] { return !sys::read_proc_stat(pid).found; }));
    reopen();
    auto task = host_->recover(spec.task_id);
    ASSERT_TRUE(task) << task.error().message();
    ProcessStatus status = end_of(*task);
    EXPECT_EQ(status.phase, ProcessPhase::Lost);
    EXPECT_NE(status.message.find("supervisor lost"), std::string::npos) << status.message;
    reopen();  // and it stays said
    task = host_->recover(spec.task_id);
    ASSERT_TRUE(task);
    EXPECT_EQ((*task)->status().phase, ProcessPhase::Lost);
}

TEST_F(ProcessTaskTest, BelievesRecordsAcrossARebootAndNothingElse) {
    ProcessSpec running = shell("sleep 1000"), ended = shell("exit 4");
    std::string boot_file = dir_ + "/boot_id";
    pid_t pid, shim;
    {
        auto a = start(running), b = start(ended);
        ASSERT_TRUE(a && b);
        EXPECT_EQ(end_of(b).exit_code, 4);
        pid = a->pid();
        shim = live_shim(a->dir());
    }
    host_.reset();
    ::kill(shim, SIGKILL);
    ::kill(pid, SIGKILL);
    ASSERT_TRUE(eventually([&] { return !sys::read_proc_stat(pid).found; }));
    ASSERT_TRUE(write_file(boot_file, "01234567-89ab-cdef-0123-456789abcdef\n"));
    ::setenv("DROVER_BOOT_ID_FILE", boot_file.c_str(), 1);
    reopen();
    auto a = host_->recover(running.task_id);
    auto b = host_->recover(ended.task_id);
    ::unsetenv("DROVER_BOOT_ID_FILE");
    ASSERT_TRUE(a) << a.error().message();
    EXPECT_EQ(end_of(*a).phase, ProcessPhase::Lost);
    EXPECT_NE(end_of(*a).message.find("restarted"), std::string::npos) << end_of(*a).message;
    ASSERT_TRUE(b);
    EXPECT_EQ((*b)->status().exit_code, 4);
}

// A launcher like runc: starts a process, leaves its pid in a file and exits; the process is orphaned to the
// shim.

}  // namespace
}  // namespace drover::sdk
