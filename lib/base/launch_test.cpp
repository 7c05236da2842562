// SPDX-License-Identifier: Apache-2.0
// Tests a child's initial state, and that a failed launch leaves no process.
#include "base/launch.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>

#include <filesystem>
#include <thread>

#include "base/strings.h"

namespace drover {
namespace {

std::string target(const std::string& link) {
    return std::filesystem::read_symlink(link).string();
}

class LaunchTest : public ::testing::Test {
 protected:
    void SetUp() override {
        int ends[2];
        ASSERT_EQ(::pipe2(ends, O_CLOEXEC), 0);
        read_.reset(ends[0]);
        write_.reset(ends[1]);
        what_.descriptors = {-1, write_.get(), 2};
    }
    void script(const std::string& text) { what_.argv = {"sh", "-c", text}; }
    // Returns the child's output followed by its exit code.
    std::string run() {
        auto child = launch(what_);
        write_.reset();
        if (!child) return child.error().message();
        std::string output;
        char bytes[4096];
        for (ssize_t n; (n = ::read(read_.get(), bytes, sizeof bytes)) > 0;)
            output.append(bytes, static_cast<size_t>(n));
        int status = 0;
        EXPECT_EQ(::waitpid(child->pid, &status, 0), child->pid);
        return fmt::format("{}{}", output, WIFEXITED(status) ? WEXITSTATUS(status) : 1000 + WTERMSIG(status));
    }
    UniqueFd read_, write_;
    Launch what_;
};

TEST_F(LaunchTest, StartsClean) {
    const UniqueFd leaked(::open("/dev/null", O_RDONLY));  // not close-on-exec, on purpose
    ::signal(SIGUSR1, SIG_IGN);
    sigset_t blocked, before;
    ::sigemptyset(&blocked);
    ::sigaddset(&blocked, SIGTERM);
    ::pthread_sigmask(SIG_BLOCK, &blocked, &before);
    script(
        "umask; ls /proc/self/fd | wc -l; grep -E 'Sig(Blk|Ign)' /proc/self/status | cut -f2; "
        "cut -d' ' -f6 /proc/$$/stat; echo $$");
    const auto lines = split(run(), '\n');
    sigset_t after;
    ::pthread_sigmask(SIG_SETMASK, &before, &after);
    ::signal(SIGUSR1, SIG_DFL);
    ASSERT_EQ(lines.size(), 7u);
    EXPECT_EQ(lines[0], "0022");
    EXPECT_EQ(lines[1], "4");  // includes the directory that ls opens
    EXPECT_EQ(lines[2], "0000000000000000");
    EXPECT_EQ(lines[3], "0000000000000000");
    EXPECT_EQ(lines[4], lines[5]);  // it is a session leader
    EXPECT_EQ(lines[6], "0");
    EXPECT_TRUE(::sigismember(&after, SIGTERM) && !::sigismember(&after, SIGHUP));
}

TEST_F(LaunchTest, CanSwapDescriptors) {
    const UniqueFd fourth(::open("/dev/zero", O_RDONLY | O_CLOEXEC));
    what_.descriptors = {2, write_.get(), 0, fourth.get()};
    script("for i in 0 2 3; do readlink /proc/$$/fd/$i; done");
    const std::string expected =
        fmt::format("{}\n{}\n/dev/zero\n0", target("/proc/self/fd/2"), target("/proc/self/fd/0"));
    EXPECT_EQ(run(), expected);
}

TEST_F(LaunchTest, FindsTheProgramInItsOwnPath) {
    const std::vector<std::string> environment = {"PATH=/nosuch::/bin", "A=b"};
    what_.environment = &environment;
    what_.file = "sh";
    what_.argv = {"another name", "-c", "echo \"$0 $A\""};
    EXPECT_EQ(run(), "another name b\n0");
}

TEST_F(LaunchTest, ReportsFailedStepAndLeavesNoChild) {
    int exec_errno = 0;
    what_.argv = {"/nosuch"};
    auto missing = launch(what_, &exec_errno);
    ASSERT_FALSE(missing);
    EXPECT_EQ(missing.error().message(), "exec /nosuch: No such file or directory");
    EXPECT_EQ(exec_errno, ENOENT);
    what_.argv = {"/etc/passwd"};
    ASSERT_FALSE(launch(what_, &exec_errno));
    EXPECT_EQ(exec_errno, EACCES);

    exec_errno = 0;
    script("exit 0");
    what_.work_dir = "/nosuch/dir";
    auto nowhere = launch(what_, &exec_errno);
    ASSERT_FALSE(nowhere);
    EXPECT_EQ(nowhere.error().message(), "work_dir /nosuch/dir: No such file or directory");
    what_.work_dir.clear();
    what_.cgroup_files = {"/nosuch/tasks"};
    EXPECT_FALSE(launch(what_, &exec_errno));
    EXPECT_EQ(exec_errno, 0);
    EXPECT_EQ(::waitpid(-1, nullptr, WNOHANG), -1);  // no child is left
    what_.join = Join::IfPossible;
    EXPECT_EQ(run(), "0");
}

TEST_F(LaunchTest, WaitsAtItsGate) {
    script("echo ran");
    what_.gate = [](pid_t) -> Status { return make_error(Code::Aborted, "no"); };
    EXPECT_EQ(run(), "no");
    char byte;
    EXPECT_EQ(::read(read_.get(), &byte, 1), 0);

    SetUp();
    std::string program;
    what_.gate = [&](pid_t pid) -> Status {
        program = target(fmt::format("/proc/{}/exe", pid));
        return {};
    };
    EXPECT_EQ(run(), "ran\n0");
    EXPECT_EQ(program, target("/proc/self/exe"));
    // If the child is killed while paused before exec, its exit is reported as usual and the parent gets no
    // SIGPIPE.
    SetUp();
    what_.gate = [](pid_t pid) -> Status {
        ::kill(pid, SIGKILL);
        siginfo_t info{};
        ::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT);
        return {};
    };
    EXPECT_EQ(run(), "1009");
}

TEST_F(LaunchTest, SendsDeathSignalWhenLaunchingThreadExits) {
    what_.death_signal = SIGTERM;
    what_.argv = {"sleep", "1000"};
    pid_t pid = 0;
    std::thread([&] {
        const auto child = launch(what_);
        ASSERT_TRUE(child) << child.error().message();
        pid = child->pid;
    }).join();
    int status = 0;
    ASSERT_EQ(::waitpid(pid, &status, 0), pid);
    EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM) << status;
}

}  // namespace
}  // namespace drover
