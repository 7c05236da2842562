// SPDX-License-Identifier: Apache-2.0
// RuntimeDriver with the real init, and with unshare and chroot as its runtime. Needs root.
#include "drover/runtime_driver.h"

#include <gmock/gmock.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <deque>
#include <future>

#include "base/clock.h"
#include "base/files.h"
#include "base/uuid.h"
#include "plugin-sdk/process/sandbox_files.h"
#include "tests/support/eventually.h"
#include "tests/support/privileges.h"

namespace drover::sdk {
namespace {

using ::testing::HasSubstr;

class ChrootDriver final : public RuntimeDriver {
 public:
    std::string name() const override { return "chroot"; }
    std::string version() const override { return "1.0.0"; }
    HclSpec task_config_schema() const override { return {}; }
    Fingerprint fingerprint() override { return {}; }

    Payload job;
    std::string runtime_script =
        R"(mount --rbind /dev "$1/dev"; mount -t proc proc "$1/proc"; exec chroot "$@")";

 private:
    Result<Payload> payload(const TaskConfig& /*task*/) override { return job; }
    Status prepare_runtime(const TaskConfig& /*task*/, const Sandbox& sandbox,
                           ProcessSpec& runtime) override {
        runtime.command = "/usr/bin/unshare";
        runtime.args = {"--mount", "--pid",        "--fork",         "sh",
                        "-ec",     runtime_script, sandbox.log_file, sandbox.root};
        runtime.args.insert(runtime.args.end(), sandbox.command.begin(), sandbox.command.end());
        return {};
    }
};

// Types its input, and collects stdout.
class TypingStream final : public ExecStream {
 public:
    explicit TypingStream(std::deque<ExecInput> input) : input_(std::move(input)) {}
    ExecInput read() override {
        if (input_.empty()) return interrupted_.get_future().wait(), ExecCancelled{};
        ExecInput next = std::move(input_.front());
        input_.pop_front();
        return next;
    }
    void interrupt() override { interrupted_.set_value(); }
    Status write_stdout(std::string_view bytes) override { return output += bytes, Status(); }
    Status write_stderr(std::string_view /*bytes*/) override { return {}; }

    std::string output;

 private:
    std::deque<ExecInput> input_;
    std::promise<void> interrupted_;
};

class RuntimeDriverTest : public ::testing::Test {
 protected:
    static constexpr char kIdle[] = "echo ready; sleep 600 & while :; do wait; done";

    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        char name[] = "/var/tmp/drover-runtime-XXXXXX";
        dir_ = ::mkdtemp(name);
        cgroup_ = "drover-test-" + short_id(new_uuid());
        for (const char* dir :
             {"/image", "/volume", "/a/alloc/logs", "/a/t/local", "/a/t/secrets", "/a/t/tmp"})
            ASSERT_TRUE(make_dirs(dir_ + dir, 0755));
        for (const std::string dir : {"/bin", "/lib", "/lib64"})
            ASSERT_EQ(::symlink(("usr" + dir).c_str(), (dir_ + "/image" + dir).c_str()), 0);
        task_.id = "a/t/1";
        task_.name = "t";
        task_.alloc_id = "a";
        task_.alloc_dir = dir_ + "/a";
        task_.isolation = Isolation::Baseline;
        task_.env = {{"VALUE", "of the job"}, {"LD_LIBRARY_PATH", "/local"}};
        task_.stdout_path = task_.stderr_path = dir_ + "/out";
        add_mount("/usr", "/usr");
        ASSERT_TRUE(write_file(task_.stdout_path, ""));
        relaunch_plugin();
    }

    void TearDown() override {
        if (dir_.empty()) return;
        EXPECT_TRUE(driver_->destroy_task(task_.id, Force::Yes));
        driver_.reset();
        if (auto group = cgroup::Cgroup::open(cgroup_); group && group->exists()) {
            EXPECT_TRUE(group->remove(5 * kSecond));
        }
        // The sandbox has mounted /usr, so this must hold before anything is deleted.
        ASSERT_THAT(read_file("/proc/self/mountinfo").value_or(dir_), ::testing::Not(HasSubstr(dir_)));
        EXPECT_TRUE(list_dir(dir_ + "/tasks/.sandboxes").value_or(std::vector<std::string>()).empty());
        EXPECT_TRUE(remove_tree(dir_));
    }

    void relaunch_plugin() {
        driver_ = std::make_unique<ChrootDriver>();
        driver_->attach({.task_state_dir = dir_ + "/tasks", .cgroup_parent = cgroup_, .emit_event = nullptr});
        driver_->job.image = dir_ + "/image";
    }

    void add_mount(const std::string& host_path, const std::string& task_path) {
        Mount& mount = task_.mounts.emplace_back();
        mount.host_path = host_path;
        mount.task_path = task_path;
        mount.read_only = true;
    }

    // Returns the error's message, or an empty string.
    std::string start(const std::string& script, const char* shell = "sh") {
        driver_->job.command = {shell, "-c", script};
        const auto started = driver_->start_task(task_);
        return started ? "" : started.error().message();
    }

    void expect_log(const std::string& text) const {
        const auto log = [&] { return read_file(task_.stdout_path).value_or(""); };
        static_cast<void>(test_support::eventually([&] { return log().size() >= text.size(); }));
        EXPECT_EQ(log(), text);
    }

    std::string run(const std::string& script) {
        const auto output = driver_->exec_task(task_.id, {"sh", "-c", script}, 20 * kSecond);
        return output ? output->stdout_bytes + output->stderr_bytes : output.error().message();
    }

    ExitResult await_exit() {
        std::promise<ExitResult> exit;
        EXPECT_TRUE(driver_->wait_task(task_.id, [&](const ExitResult& result) { exit.set_value(result); }));
        return exit.get_future().get();
    }

    std::string dir_, cgroup_;
    TaskConfig task_;
    std::unique_ptr<ChrootDriver> driver_;
};

TEST_F(RuntimeDriverTest, OnlyThePayloadAndItsExecsGetTheJobsEnvironmentAndUser) {
    const std::string report =
        "echo $VALUE $(id -u) $(id -G) $PWD $(ls /proc/self/fd) "
        "$(sed -nE 's/^(CapPrm|CapBnd|NoNewPrivs):\\s*0*(.)/\\2/p' /proc/self/status); ";
    const std::string expected = "of the job 65534 65534 /local 0 1 2 3 0 0 1\n";
    driver_->job.work_dir = "/local";
    ASSERT_EQ(start(report + kIdle), "");
    expect_log(expected + "ready\n");
    const std::string runtime = driver_->inspect_task(task_.id)->attributes.at("pid");
    EXPECT_THAT(*read_file("/proc/" + runtime + "/environ"), ::testing::Not(HasSubstr("VALUE")));

    relaunch_plugin();
    ASSERT_TRUE(driver_->recover_task({.version = 1, .config = task_, .state = {}, .driver_state = ""}));
    EXPECT_EQ(run(report), expected);
    EXPECT_THAT(run("ls /.drover-sandbox"), HasSubstr("Permission denied"));
}

TEST_F(RuntimeDriverTest, RootKeepsNoCapabilityThatLeavesTheSandbox) {
    driver_->job.user.emplace();
    ASSERT_EQ(start(kIdle), "");
    EXPECT_EQ(run("grep CapEff /proc/self/status"), "CapEff:\t00000000000004fb\n");
}

TEST_F(RuntimeDriverTest, TheIdThatMeansUnchangedDoesNotLeaveTheTaskRoot) {
    driver_->job.user = {UINT32_MAX, 1000, {}};
    EXPECT_THAT(start(kIdle), HasSubstr("not a valid ID"));
}

TEST_F(RuntimeDriverTest, SignalsAndTheStopSignalReachTheCommand) {
    ASSERT_EQ(start(std::string("trap 'echo hangup' HUP; trap 'echo stop; exit 4' TERM; ") + kIdle), "");
    expect_log("ready\n");
    EXPECT_TRUE(driver_->signal_task(task_.id, "SIGHUP"));
    expect_log("ready\nhangup\n");
    EXPECT_TRUE(driver_->stop_task(task_.id, 20 * kSecond, "SIGTERM"));
    expect_log("ready\nhangup\nstop\n");
    EXPECT_EQ(await_exit().exit_code, 4);
}

TEST_F(RuntimeDriverTest, ASignalForAllReachesChildrenAndIsReportedAsTheCause) {
    ASSERT_EQ(start("trap : USR1; sh -c 'echo ready; exec sleep 600' 2>&-; kill -HUP $$"), "");
    expect_log("ready\n");
    EXPECT_TRUE(driver_->signal_task(task_.id, "all:SIGUSR1"));
    EXPECT_EQ(await_exit().signal, SIGHUP);
    EXPECT_EQ(driver_->inspect_task(task_.id)->exit.signal, SIGHUP);
}

TEST_F(RuntimeDriverTest, ARuntimeThatAlwaysSucceedsHidesNeitherAnExitCodeNorAKilledInit) {
    driver_->runtime_script = R"(unshare --pid --fork chroot "$@" || true)";
    ASSERT_EQ(start("exit 3"), "");
    EXPECT_EQ(await_exit().exit_code, 3);
    ASSERT_TRUE(driver_->destroy_task(task_.id, Force::No));

    driver_->runtime_script = R"(unshare --pid --fork chroot "$@" & until test -e $0; do sleep 0.01; done)";
    ASSERT_EQ(start(kIdle), "");
    ASSERT_TRUE(write_file(SandboxFiles(dir_ + "/tasks", task_.id).paths().log_file, "\n"));
    EXPECT_EQ(await_exit().signal, SIGKILL);
}

TEST_F(RuntimeDriverTest, ExecRelaysInputAndHasATerminalOfItsOwn) {
    ASSERT_EQ(start(kIdle), "");
    const std::string input(1 << 20, 'x');
    TypingStream piped({ExecStdin{input}, ExecStdinClosed{}});
    EXPECT_EQ(driver_->exec_task_streaming(task_.id, {{"sh", "-c", "cat; exit 7"}}, piped)->exit_code, 7);
    EXPECT_TRUE(piped.output == input) << piped.output.size();

    TypingStream terminal({TerminalSize{31, 97}, ExecStdinClosed{}});
    const ExecRequest request{{"sh", "-c", "cat; echo $TERM $(stty size </dev/tty)"}, true};
    EXPECT_EQ(driver_->exec_task_streaming(task_.id, request, terminal)->exit_code, 0);
    EXPECT_EQ(terminal.output, "xterm 31 97\r\n");
}

TEST_F(RuntimeDriverTest, AnExecThatTimesOutIsKilled) {
    ASSERT_EQ(start(kIdle), "");
    const auto late = driver_->exec_task(task_.id, {"sleep", "601"}, 50 * kMillisecond);
    EXPECT_EQ(late.error().code(), Code::DeadlineExceeded);
    EXPECT_TRUE(
        test_support::eventually([&] { return run("grep -sl '60[1]' /proc/[0-9]*/cmdline").empty(); }));
    EXPECT_THAT(driver_->exec_task(task_.id, {"missing"}, 0).error().message(), HasSubstr("not found"));
}

TEST_F(RuntimeDriverTest, AFailedStartNamesItsCauseAndLeavesNothing) {
    EXPECT_THAT(start("", "missing"), HasSubstr("run missing: No such file"));
    driver_->runtime_script = "echo no licence >$0; exit 3";
    EXPECT_THAT(start(kIdle), HasSubstr("exited with code 3 before the task started: no licence"));
    EXPECT_FALSE(path_exists(SandboxFiles(dir_ + "/tasks", task_.id).dir()));
}

TEST_F(RuntimeDriverTest, ATaskFromBeforeThePortToThisClassGetsSignalsAndItsExitCode) {
    driver_->runtime_script = "echo ready; until test -e $0; do sleep 0.01; done";
    driver_->job.command = {"unused"};
    ASSERT_TRUE(driver_->ProcessDriver::start_task(task_));
    expect_log("ready\n");
    ASSERT_EQ(::unlink(SandboxFiles(dir_ + "/tasks", task_.id).status_file().c_str()), 0);
    relaunch_plugin();
    ASSERT_TRUE(driver_->recover_task({.version = 1, .config = task_, .state = {}, .driver_state = ""}));
    EXPECT_TRUE(driver_->signal_task(task_.id, "SIGCONT"));
    ASSERT_TRUE(write_file(SandboxFiles(dir_ + "/tasks", task_.id).paths().log_file, "\n"));
    EXPECT_EQ(await_exit().exit_code, 0);
}

TEST_F(RuntimeDriverTest, RecoveringAnUnfinishedStartReportsItsFailure) {
    driver_->runtime_script = "echo no licence >$0; exit 3";
    driver_->job.command = {"unused"};
    ASSERT_TRUE(driver_->ProcessDriver::start_task(task_));
    relaunch_plugin();
    const Status recovered =
        driver_->recover_task({.version = 1, .config = task_, .state = {}, .driver_state = ""});
    ASSERT_FALSE(recovered);
    EXPECT_THAT(recovered.error().message(), HasSubstr("no licence"));
}

TEST_F(RuntimeDriverTest, ARepeatedStartReturnsTheRunningTask) {
    ASSERT_EQ(start(kIdle), "");
    expect_log("ready\n");
    relaunch_plugin();
    ASSERT_EQ(start(kIdle), "");
    EXPECT_EQ(run("echo alive"), "alive\n");
    expect_log("ready\n");
}

TEST_F(RuntimeDriverTest, MountsGetTheirMountPointsInTheTasksOwnLayer) {
    ASSERT_TRUE(write_file(dir_ + "/volume/file", "text\n", 0644));
    add_mount(dir_ + "/volume/file", "/etc/vendor/file");
    add_mount(dir_ + "/volume", "/run/vendor");
    ASSERT_EQ(start(kIdle), "");
    EXPECT_EQ(run("cat /etc/vendor/file /run/vendor/file"), "text\ntext\n");
    EXPECT_FALSE(path_exists(dir_ + "/image/etc"));
}

TEST_F(RuntimeDriverTest, NoLinkLeadsAMountOutOfItsPlace) {
    const std::string local = task_.task_dir() + "/local";
    ASSERT_EQ(::symlink((dir_ + "/volume").c_str(), (local + "/host").c_str()), 0);
    ASSERT_EQ(::symlink("../dev", (local + "/dev").c_str()), 0);
    const auto refusal = [&](const std::string& source, const std::string& target) {
        add_mount(source, target);
        std::string error = start(kIdle);
        task_.mounts.pop_back();
        return error;
    };
    EXPECT_THAT(refusal(local + "/host", "/data"), HasSubstr("is a symbolic link"));
    EXPECT_THAT(refusal(dir_ + "/volume", "/local/host/new"), HasSubstr("mount /local/host/new"));
    EXPECT_FALSE(path_exists(dir_ + "/volume/new"));
    for (const char* target : {"/", "/proc/sys", "/run", "/local/dev"})
        EXPECT_THAT(refusal(dir_ + "/volume", target), HasSubstr("belongs to the runtime")) << target;
}

}  // namespace
}  // namespace drover::sdk
