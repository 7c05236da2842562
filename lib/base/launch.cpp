// SPDX-License-Identifier: Apache-2.0
// Between fork and exec only async-signal-safe calls are made: the process has many threads.
#include "base/launch.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/process_exit.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/sys/proc.h"

// Renames Boost's namespace, because a plugin that links this file may use another Boost version.
#define boost drover_boost
#define BOOST_NO_USER_CONFIG
#undef BOOST_ASIO_SEPARATE_COMPILATION
#define BOOST_PROCESS_USE_STD_FS
// Boost 1.81's headers below need these includes when they use std::filesystem.
#include <boost/optional.hpp>
#include <boost/type_traits/decay.hpp>
#include <boost/type_traits/is_convertible.hpp>
//
#include <boost/asio/io_context.hpp>
#include <boost/process/v2/posix/fork_and_forget_launcher.hpp>
#include <boost/process/v2/posix/vfork_launcher.hpp>
#include <boost/process/v2/process.hpp>

extern char** environ;

namespace drover {
namespace {

namespace asio = boost::asio;
namespace process = boost::process::v2;

enum class Step : int { Descriptors, Session, Cgroup, Network, Terminal, User, WorkDir, Exec };
struct Report {
    Step step;
    int error_number;
};

// All data that the child uses, prepared before the fork.
struct Plan {
    const Launch& what;
    std::vector<std::string> files;  // executable paths to try, in order
    std::vector<const char*> argv, envp;
    // The descriptors to pass to the child. Their numbers are at least end(), above those that they get in
    // the child, so that moving one into place cannot overwrite another.
    std::vector<UniqueFd> descriptors;
    UniqueFd report, gate;
    const std::string& file() const { return what.file.empty() ? what.argv[0] : what.file; }
    int report_at() const { return static_cast<int>(what.descriptors.size()); }
    int gate_at() const { return report_at() + 1; }
    int end() const { return report_at() + 2; }
};

// Disables io_context's fork notification, which allocates in the child. It is not needed: this context
// exists for one launch, and never runs.
struct Context : asio::io_context {
    void notify_fork(fork_event) {}
};
struct Executor {
    Context* context;
    Context& query(asio::execution::context_t) const noexcept { return *context; }
    template <class Function>
    void execute(Function&&) const {}
    bool operator==(const Executor&) const = default;
};

void report_failure(const Plan& plan, Step step, int error_number) {
    const Report report{step, error_number};
    (void)!::write(plan.report_at(), &report, sizeof report);
}

// A Boost.Process initializer that runs one setup step in the child. If the step fails, it reports the error
// and calls _exit(). Left to itself, Boost would call exit(), which runs the parent's destructors in the
// child.
template <class Act>
struct InChild {
    const Plan& plan;
    Step step;
    Act act;
    template <class Launcher>
    process::error_code on_exec_setup(Launcher&, const process::filesystem::path&, const char* const*) {
        if (act()) return {};
        report_failure(plan, step, errno);
        ::_exit(127);
    }
};

// Installs the child's file descriptors and closes all others. That includes the write end of the pipe on
// which the child waits for Launch::gate, so the child sees EOF if the parent dies or aborts the launch.
bool set_up_descriptors(const Plan& plan) {
    if (::dup3(plan.report.get(), plan.report_at(), O_CLOEXEC) < 0) return false;
    for (size_t i = 0; i < plan.descriptors.size(); ++i)
        if (::dup2(plan.descriptors[i].get(), static_cast<int>(i)) < 0) return false;
    if (plan.gate && ::dup3(plan.gate.get(), plan.gate_at(), O_CLOEXEC) < 0) return false;
    ::closefrom(plan.gate ? plan.end() : plan.gate_at());  // works even if seccomp blocks close_range
    return true;
}

bool begin_session(const Launch& what) {
    if (what.session && ::setsid() < 0) return false;
    struct sigaction action {};
    action.sa_handler = SIG_DFL;
    for (int number = 1; number < NSIG; ++number) ::sigaction(number, &action, nullptr);
    sigset_t none;
    ::sigemptyset(&none);
    ::sigprocmask(SIG_SETMASK, &none, nullptr);
    ::umask(022);
    return what.death_signal == 0 || ::prctl(PR_SET_PDEATHSIG, what.death_signal) == 0;
}

bool pass_gate(const Plan& plan) {
    if (!plan.gate) return true;
    char go = 0;
    ssize_t got = -1;
    do got = ::read(plan.gate_at(), &go, 1);
    while (got < 0 && errno == EINTR);
    if (got != 1) ::_exit(127);
    return true;
}

bool join_cgroup(const Plan& plan) {
    for (const std::string& file : plan.what.cgroup_files) {
        if (sys::write_small_at(AT_FDCWD, file.c_str(), "0")) continue;
        if (plan.what.join == Join::OrFail) return false;
        report_failure(plan, Step::Cgroup, errno);
    }
    return true;
}

bool enter_network(const Launch& what) {
    if (what.network_namespace.empty()) return true;
    const int fd = ::open(what.network_namespace.c_str(), O_RDONLY | O_CLOEXEC);
    return fd >= 0 && ::setns(fd, CLONE_NEWNET) == 0;
}

bool become_user(const Launch& what) {
    if (!what.user) return true;
    const LaunchUser& user = *what.user;
    return ::syscall(SYS_setgroups, user.groups.size(), user.groups.data()) == 0 &&
           ::syscall(SYS_setresgid, user.gid, user.gid, user.gid) == 0 &&
           ::syscall(SYS_setresuid, user.uid, user.uid, user.uid) == 0 &&
           ::prctl(PR_SET_PDEATHSIG, what.death_signal) == 0;  // a change of user resets it
}

// Tries each candidate path. As in execvp, errors such as EACCES take precedence over ENOENT.
bool exec_program(const Plan& plan) {
    int error_number = ENOENT;
    for (const std::string& file : plan.files) {
        ::execve(file.c_str(), const_cast<char**>(plan.argv.data()), const_cast<char**>(plan.envp.data()));
        if (errno != ENOENT && errno != ENOTDIR) error_number = errno;
    }
    errno = error_number;
    return false;
}

template <class Launcher>
Result<pid_t> start(Plan& plan) {
    const Launch& what = plan.what;
    Launcher launcher;
    launcher.env = plan.envp.data();
    const auto step = [&](Step number, auto act) { return InChild<decltype(act)>{plan, number, act}; };
    // Block all signals, so that the parent's handlers cannot run in the child.
    sigset_t all, before;
    ::sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    process::error_code failed;
    try {
        Context context;
        auto child = launcher(
            Executor{&context}, failed, process::filesystem::path(plan.file()), plan.argv.data(),
            step(Step::Descriptors, [&] { return set_up_descriptors(plan); }),
            step(Step::Session, [&] { return begin_session(what) && pass_gate(plan); }),
            step(Step::Cgroup, [&] { return join_cgroup(plan); }),
            step(Step::Network, [&] { return enter_network(what); }),
            step(Step::Terminal, [&] { return !what.terminal || ::ioctl(0, TIOCSCTTY, 0) == 0; }),
            step(Step::User, [&] { return become_user(what); }),
            step(Step::WorkDir, [&] { return what.work_dir.empty() || ::chdir(what.work_dir.c_str()) == 0; }),
            step(Step::Exec, [&] { return exec_program(plan); }));
        child.detach();
    } catch (const process::system_error& error) {
        // If the child was created, the exception only means that Boost could not open a pidfd for it. Ignore
        // that, because launch() can watch the child without one.
        if (launcher.pid <= 0) failed = error.code();
    }
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (failed) return Error::from_errno(fmt::format("start {}", plan.file()), failed.value());
    return launcher.pid;
}

Result<UniqueFd> above(int fd, int last) {
    UniqueFd moved(::fcntl(fd, F_DUPFD_CLOEXEC, last));
    if (!moved) return Error::from_errno(fmt::format("duplicate descriptor {}", fd));
    return moved;
}

Status make_pipe(UniqueFd& read_end, UniqueFd& write_end) {
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("pipe");
    read_end.reset(ends[0]);
    write_end.reset(ends[1]);
    return {};
}

Status prepare(Plan& plan) {
    const Launch& what = plan.what;
    for (const std::string& text : what.argv) plan.argv.push_back(text.c_str());
    if (what.environment)
        for (const std::string& text : *what.environment) plan.envp.push_back(text.c_str());
    else
        for (char** entry = environ; *entry; ++entry) plan.envp.push_back(*entry);
    plan.argv.push_back(nullptr);

    const std::string& file = plan.file();
    if (file.find('/') != std::string::npos) {
        plan.files = {file};
    } else {
        const auto given =
            std::ranges::find_if(plan.envp, [](auto entry) { return starts_with(entry, "PATH="); });
        const std::string_view path = given == plan.envp.end() ? kDefaultPath : *given + 5;
        for (const std::string& dir : split(path, ':'))
            if (!dir.empty()) plan.files.push_back(dir + "/" + file);
    }
    plan.envp.push_back(nullptr);

    UniqueFd null;
    for (int fd : what.descriptors) {
        if (fd < 0 && !null) null.reset(::open("/dev/null", O_RDWR | O_CLOEXEC));
        DROVER_TRY(UniqueFd moved, above(fd < 0 ? null.get() : fd, plan.end()));
        plan.descriptors.push_back(std::move(moved));
    }
    return {};
}

Error describe(const Plan& plan, const Report& report) {
    const Launch& what = plan.what;
    const auto doing = [&]() -> std::string {
        switch (report.step) {
            case Step::Descriptors:
                return "pass the file descriptors";
            case Step::Session:
                return "create a session";
            case Step::Cgroup:
                return "join the cgroup of " + what.cgroup_files[0];
            case Step::Network:
                return "enter the network namespace " + what.network_namespace;
            case Step::Terminal:
                return "set the controlling terminal";
            case Step::User:
                return fmt::format("switch to user {}", what.user ? what.user->uid : 0);
            case Step::WorkDir:
                return "work_dir " + what.work_dir;
            case Step::Exec:
                break;
        }
        return "exec " + plan.file();
    };
    return Error::from_errno(doing(), report.error_number);
}

}  // namespace

Result<Launched> launch(const Launch& what, int* exec_errno) {
    Plan plan{.what = what};
    DROVER_CHECK(prepare(plan));
    UniqueFd reports, go;
    DROVER_CHECK(make_pipe(reports, plan.report));
    DROVER_TRY(plan.report, above(plan.report.get(), plan.end()));
    if (what.gate) {
        DROVER_CHECK(make_pipe(plan.gate, go));
        DROVER_TRY(plan.gate, above(plan.gate.get(), plan.end()));
    }

    // Prefer vfork(2), which copies no memory. Two cases need fork(2): a `gate` callback must run on this
    // thread, which vfork blocks until exec; and changing the user in a shared address space would disable
    // the parent's core dumps.
    const bool needs_fork = what.gate || what.user;
    DROVER_TRY(const pid_t pid, needs_fork ? start<process::posix::fork_and_forget_launcher>(plan)
                                           : start<process::posix::vfork_launcher>(plan));
    plan.report.reset();
    Launched out{.pid = pid};
    std::optional<Error> failed;
    if (auto watched = watch_process_exit(pid))
        out.pidfd = std::move(*watched);
    else
        failed = std::move(watched).error();
    if (!failed && what.gate) {
        Status allowed = what.gate(pid);
        if (!allowed)
            failed = std::move(allowed).error();
        else if (::write(go.get(), "g", 1) != 1)
            failed = Error::from_errno("signal the child process to continue");
    }
    go.reset();
    plan.gate.reset();  // kept open until now, so that the write above cannot raise SIGPIPE
    Report report;
    for (;;) {
        const ssize_t got = ::read(reports.get(), &report, sizeof report);
        if (got < 0 && errno == EINTR) continue;
        if (got != static_cast<ssize_t>(sizeof report)) break;
        Error error = describe(plan, report);
        if (report.step == Step::Cgroup && what.join == Join::IfPossible) {
            out.not_joined = std::move(error);
            continue;
        }
        if (report.step == Step::Exec && exec_errno) *exec_errno = report.error_number;
        failed = std::move(error);
    }
    if (!failed) return out;
    ::kill(pid, SIGKILL);
    while (::waitpid(pid, nullptr, 0) < 0 && errno == EINTR) {
    }
    return std::move(*failed);
}

}  // namespace drover
