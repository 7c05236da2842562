// SPDX-License-Identifier: Apache-2.0
// One task from its start to its end.
#include <sys/mount.h>
#include <sys/resource.h>

#include "plugin-sdk/process/process_fixture.h"

namespace drover::sdk {
namespace {

TEST_F(ProcessTaskTest, ReportsExitCodeAndOutput) {
    auto task = start(shell("echo hello; exit 7"));
    ASSERT_TRUE(task);
    std::atomic<int> calls{0};
    task->on_exit([&](const ProcessStatus& status) {
        EXPECT_EQ(status.exit_code, 7);
        ++calls;
    });
    ProcessStatus status = end_of(task);
    EXPECT_EQ(status.phase, ProcessPhase::Exited);
    EXPECT_EQ(status.exit_code, 7);
    EXPECT_EQ(status.signal, 0);
    EXPECT_FALSE(status.oom_killed);
    EXPECT_GE(status.finished_ns, status.started_ns);
    EXPECT_EQ(output(), "hello\n");
    EXPECT_TRUE(eventually([&] { return calls == 1; }));
    task->on_exit([&](const ProcessStatus&) { ++calls; });
    EXPECT_EQ(calls, 2);
    EXPECT_TRUE(task->destroy(false));
    EXPECT_FALSE(path_exists(task->dir()));
}

TEST_F(ProcessTaskTest, ReportsTheSignalThatKilled) {
    auto task = start(shell("kill -SEGV $$"));
    ASSERT_TRUE(task);
    ProcessStatus status = end_of(task);
    EXPECT_EQ(status.signal, SIGSEGV);
    EXPECT_EQ(status.exit_code, 0);
}

TEST_F(ProcessTaskTest, FailsToStartWithTheReasonAndLeavesNothing) {
    auto failing = [&](auto change) {
        ProcessSpec spec = shell("true");
        change(spec);
        auto task = host_->start(spec);
        EXPECT_FALSE(task);
        EXPECT_FALSE(path_exists(host_->task_dir(spec.task_id)));
        if (has_cgroups()) {
            EXPECT_FALSE(cgroup::Cgroup::open(spec.cgroup)->exists());
        }
        return task ? std::string() : task.error().message();
    };
    EXPECT_EQ(failing([](auto& s) { s.command = "/no/such/command"; }),
              "exec /no/such/command: No such file or directory");
    EXPECT_EQ(failing([](auto& s) { s.command = "/etc/passwd"; }), "exec /etc/passwd: Permission denied");
    EXPECT_EQ(failing([](auto& s) { s.work_dir = "/no/such/dir"; }),
              "change directory to /no/such/dir: No such file or directory");
    EXPECT_EQ(failing([](auto& s) { s.stdout_path = "/no/such/out"; }),
              "open stdout: No such file or directory");
    EXPECT_EQ(failing([](auto& s) { s.command = "relative"; }),
              "command \"relative\": expected an absolute path");
}

TEST_F(ProcessTaskTest, RunsAsTheUserInACleanProcess) {
    ProcessSpec spec = shell(
        "id -u; id -g; id -G; umask; pwd; ulimit -n; ls -l /proc/self/fd | wc -l; "
        "grep SigIgn /proc/self/status; grep SigBlk /proc/self/status; env | sort");
    spec.user = ProcessUser{12345, 23456, {34567}};
    spec.work_dir = "/usr";
    spec.umask = 027;
    spec.rlimits = {{7, 333, 333}};  // RLIMIT_NOFILE
    spec.env = {"PATH=/usr/bin:/bin", "X=1 2"};
    ::chmod((dir_ + "/out").c_str(), 0666);
    ::signal(SIGPIPE, SIG_IGN);
    auto task = start(spec);
    ::signal(SIGPIPE, SIG_DFL);
    ASSERT_TRUE(task);
    EXPECT_EQ(end_of(task).exit_code, 0) << output();
    EXPECT_EQ(output(),
              "12345\n23456\n23456 "
              "34567\n0027\n/usr\n333\n5\nSigIgn:\t0000000000000000\nSigBlk:\t0000000000000000\n"
              "PATH=/usr/bin:/bin\nPWD=/usr\nX=1 2\n");
}

TEST_F(ProcessTaskTest, SignalsAndStops) {
    auto task = start(shell(
        "trap 'echo usr1' USR1; trap 'echo term; exit 3' TERM; echo ready; while :; do sleep 0.01; done"));
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return output() == "ready\n"; }));
    EXPECT_TRUE(task->signal(SIGUSR1));
    ASSERT_TRUE(eventually([&] { return output() == "ready\nusr1\n"; }));
    EXPECT_FALSE(task->signal(9999));
    EXPECT_FALSE(task->destroy(false));
    EXPECT_TRUE(task->stop(SIGTERM, 10 * kSecond));
    EXPECT_EQ(end_of(task).exit_code, 3);
    EXPECT_EQ(task->signal(SIGUSR1).error().code(), Code::FailedPrecondition);
    EXPECT_TRUE(task->stop(SIGTERM, 0));  // of what has ended: fine
}

// As a plugin does that was started anew meanwhile. Many programs take a second signal for haste.
TEST_F(ProcessTaskTest, AStopThatIsAskedForAgainSendsNoSecondSignal) {
    auto task = start(shell("trap 'echo int' INT; echo ready; while :; do sleep 0.01; done"));
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return output() == "ready\n"; }));
    std::thread first([&] { EXPECT_TRUE(task->stop(SIGINT, kSecond)); });
    EXPECT_TRUE(eventually([&] { return output() == "ready\nint\n"; })) << output();
    EXPECT_TRUE(task->stop(SIGINT, kSecond));
    first.join();
    EXPECT_EQ(output(), "ready\nint\n");
}

TEST_F(ProcessTaskTest, KillsTheWholeTreeAfterTheTimeout) {
    if (!has_cgroups()) GTEST_SKIP();
    auto task = start(shell(
        "trap '' TERM; setsid sleep 1000 & (setsid sh -c 'trap \"\" TERM; sleep 1001' &) ; sleep 1002"));
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return task->procs()->size() >= 4; }));
    std::vector<pid_t> pids = *task->procs();
    int64_t begin = mono_now();
    EXPECT_TRUE(task->stop(SIGTERM, 200 * kMillisecond));
    EXPECT_GE(mono_now() - begin, 190 * kMillisecond);
    EXPECT_EQ(end_of(task).signal, SIGKILL);
    EXPECT_FALSE(end_of(task).oom_killed);
    for (pid_t pid : pids) EXPECT_FALSE(process_alive(pid)) << pid;
}

TEST_F(ProcessTaskTest, StartsATaskThatMayNotWriteFiles) {
    ProcessSpec spec = shell("exit 3");
    spec.rlimits = {{RLIMIT_FSIZE, 0, 0}};
    auto task = start(spec);
    ASSERT_TRUE(task);
    EXPECT_EQ(end_of(task).exit_code, 3);
}

TEST_F(ProcessTaskTest, KillsWhatTheTaskLeavesBehind) {
    auto task = start(shell("setsid sleep 1000 & echo $!; exit 0"));
    ASSERT_TRUE(task);
    EXPECT_EQ(end_of(task).exit_code, 0);
    pid_t left = static_cast<pid_t>(parse_int(trim(output())).value_or(0));
    ASSERT_GT(left, 0);
    EXPECT_TRUE(eventually([&] { return !process_alive(left); }));  // the exit may be known a moment earlier
}

TEST_F(ProcessTaskTest, KillsTheTreeWithoutCgroupsToo) {
    ProcessSpec spec =
        shell("sleep 1000 & setsid sleep 1000 & other=$!; trap '' TERM; echo $other; wait; wait; sleep 1000");
    spec.cgroup.clear();
    auto task = start(spec);
    ASSERT_TRUE(task);
    ASSERT_TRUE(eventually([&] { return !output().empty(); }));
    pid_t other_session = static_cast<pid_t>(parse_int(trim(output())).value_or(0));
    EXPECT_FALSE(task->stats());
    EXPECT_TRUE(task->stop(SIGTERM, 50 * kMillisecond));
    EXPECT_EQ(end_of(task).signal, SIGKILL);
    EXPECT_TRUE(eventually([&] { return !process_alive(other_session); }));
}

TEST_F(ProcessTaskTest, TellsAnOomKill) {
    if (!has_cgroups()) GTEST_SKIP();
    ProcessSpec spec = shell("exec tail /dev/zero");
    spec.limits.memory_limit_bytes = 24 << 20;
    spec.limits.memory_swap_bytes = 0;
    auto task = start(spec);
    ASSERT_TRUE(task);
    ProcessStatus status = end_of(task);
    EXPECT_TRUE(status.oom_killed);
    EXPECT_EQ(status.signal, SIGKILL);
    auto stats = task->stats();
    ASSERT_TRUE(stats);
    EXPECT_GE(task->group()->oom_kills(), 1u);
    EXPECT_GT(stats->memory_peak_bytes, 8u << 20);
}

TEST_F(ProcessTaskTest, RefusesToRunTheSameTaskTwice) {
    ProcessSpec spec = shell("sleep 1000");
    auto task = start(spec);
    ASSERT_TRUE(task);
    EXPECT_EQ(host_->start(spec).error().code(), Code::AlreadyExists);
    EXPECT_TRUE(task->destroy(true));
    auto again = start(spec);
    EXPECT_TRUE(again);
}

TEST_F(ProcessTaskTest, SupervisesWhatALauncherStarted) {
    ProcessSpec spec =
        shell("(sh -c 'trap \"exit 21\" TERM; echo up; while :; do sleep 0.01; done' & echo $! > '" + dir_ +
              "/pid.tmp'; mv '" + dir_ + "/pid.tmp' '" + dir_ + "/pid'); exit 0");
    spec.pid_file = dir_ + "/pid";
    auto task = start(spec);
    ASSERT_TRUE(task);
    EXPECT_EQ(std::to_string(task->pid()), std::string(trim(read_file(dir_ + "/pid").value())));
    ASSERT_TRUE(eventually([&] { return output() == "up\n"; }));
    EXPECT_TRUE(task->stop(SIGTERM, 10 * kSecond));
    EXPECT_EQ(end_of(task).exit_code, 21);
}

TEST_F(ProcessTaskTest, TellsWhyALauncherFailed) {
    ProcessSpec spec = shell("exit 33");
    spec.pid_file = dir_ + "/pid";
    auto task = host_->start(spec);
    ASSERT_FALSE(task);
    EXPECT_EQ(task.error().message(), "/bin/sh exited with code 33");
    spec = shell("exit 0");
    spec.pid_file = dir_ + "/pid";
    EXPECT_EQ(host_->start(spec).error().message(), "the launcher left no running process");
    spec = shell("sleep 1000");
    spec.pid_file = dir_ + "/pid";
    spec.launch_timeout_ns = 100 * kMillisecond;
    EXPECT_EQ(host_->start(spec).error().message(), "the launcher did not finish in time");
}

TEST_F(ProcessTaskTest, HoldsTheFifoUntilItIsEmptyOrNobodyCanAskForIt) {
    ASSERT_EQ(::mkfifo((dir_ + "/fifo").c_str(), 0600), 0);
    for (const bool removed : {false, true}) {
        ProcessSpec spec = shell("echo last words");
        spec.stdout_path = spec.stderr_path = dir_ + "/fifo";
        auto task = start(spec);
        ASSERT_TRUE(task);
        EXPECT_EQ(end_of(task).exit_code, 0);
        const pid_t shim = live_shim(task->dir());
        EXPECT_TRUE(process_alive(shim));  // nobody has read: the bytes live as long as it holds the FIFO
        if (!removed) {
            EXPECT_EQ(read_file(spec.stdout_path).value_or(""), "last words\n");
        }
        if (removed) {
            EXPECT_TRUE(remove_tree(task->dir()));
        }
        EXPECT_TRUE(eventually([&] { return !process_alive(shim); }));
        EXPECT_TRUE(task->destroy(false));
    }
}

// The v2 way (clone3 into the group, cgroup.kill, memory.events) on the unified tree, which hybrid machines
// have too.
TEST_F(ProcessTaskTest, StartsAndKillsInsideAUnifiedGroup) {
    cgroup::Layout layout;
    layout.version = cgroup::Version::V2;
    const auto& here = cgroup::mounted();
    if (here.version == cgroup::Version::V2)
        layout = here;
    else if (here.hierarchy("unified"))
        layout.root2 = *here.hierarchy("unified");
    else
        GTEST_SKIP() << "no cgroup2 is mounted";
    auto group = cgroup::Cgroup::create(parent_ + "/v2", {}, layout);
    ASSERT_TRUE(group) << group.error().message();

    ProcessSpec spec = shell("setsid sleep 1000 & setsid sleep 1000 & trap '' TERM; echo up; sleep 1000");
    SpecPlaces places;
    places.task_cgroup2 = group->unified_dir();
    places.kill_cgroup2 = group->unified_dir();
    places.oom_files = {group->oom_file()};
    const std::string dir = host_->task_dir(spec.task_id);
    ASSERT_TRUE(make_dirs(dir));
    spec.cgroup.clear();
    ASSERT_TRUE(write_file(dir + "/task", *encode_task(spec, places)));
    auto started = ShimServer(host_->shim_path(), {}).start(shim::Verb::Run, dir);
    ASSERT_TRUE(started);
    auto record = await_record(started->socket.get(), 10 * kSecond);
    ASSERT_TRUE(record) << record.error().message();
    ASSERT_EQ(record->phase, shim::Phase::Running) << record->message;
    ASSERT_TRUE(eventually([&] { return output() == "up\n"; }));
    auto procs = group->procs();
    ASSERT_TRUE(procs);
    EXPECT_GE(procs->size(), 3u);
    EXPECT_NE(std::find(procs->begin(), procs->end(), record->pid), procs->end());
    auto task = host_->recover(spec.task_id);
    ASSERT_TRUE(task) << task.error().message();
    EXPECT_TRUE((*task)->stop(SIGTERM, 50 * kMillisecond));
    EXPECT_EQ(end_of(*task).signal, SIGKILL);
    EXPECT_TRUE(group->procs()->empty());
    auto parent = cgroup::Cgroup::open(parent_, layout);
    ASSERT_TRUE(parent);
    EXPECT_TRUE(parent->remove(5 * kSecond));
}

TEST_F(ProcessTaskTest, WorksWhereNoProgramMayBe) {
    host_.reset();
    const std::string closed = dir_ + "/noexec";
    ASSERT_TRUE(make_dirs(closed, 0700));
    ASSERT_EQ(::mount("none", closed.c_str(), "tmpfs", MS_NOEXEC, nullptr), 0);
    {
        auto host = ProcessHost::open({closed + "/tasks", parent_, ""});
        ASSERT_TRUE(host) << host.error().message();
        auto task = (*host)->start(shell("exit 6"));
        ASSERT_TRUE(task) << task.error().message();
        EXPECT_EQ(end_of(*task).exit_code, 6);
        EXPECT_TRUE((*task)->destroy(false));
    }
    EXPECT_TRUE(eventually([&] { return ::umount(closed.c_str()) == 0; }));
    reopen();
}

TEST_F(ProcessTaskTest, WorksInAVeryDeepDirectory) {
    host_.reset();
    std::string deep = dir_ + "/" + std::string(180, 'd') + "/" + std::string(180, 'e');
    auto host = ProcessHost::open({deep, parent_, ""});
    ASSERT_TRUE(host) << host.error().message();
    auto task = (*host)->start(shell("exit 6"));
    ASSERT_TRUE(task) << task.error().message();
    EXPECT_EQ(end_of(*task).exit_code, 6);
    struct stat st {};
    ASSERT_EQ(::stat((*task)->dir().c_str(), &st), 0);
    EXPECT_EQ(st.st_mode & 0777, 0700u);
    EXPECT_TRUE((*task)->destroy(false));
    reopen();
}

}  // namespace
}  // namespace drover::sdk
