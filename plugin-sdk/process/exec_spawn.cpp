// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/exec_spawn.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <cctype>
#include <cstring>

#include "base/clock.h"
#include "base/files.h"
#include "base/launch.h"
#include "base/process_exit.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "cgroup/cgroup.h"

namespace drover::sdk {
namespace {

constexpr int64_t kKillNs = 10 * kSecond;

Status make_pipe(UniqueFd& read_end, UniqueFd& write_end) {
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("pipe");
    read_end.reset(ends[0]);
    write_end.reset(ends[1]);
    return {};
}

void set_nonblocking(const UniqueFd& fd) {
    ::fcntl(fd.get(), F_SETFL, ::fcntl(fd.get(), F_GETFL) | O_NONBLOCK);
}

// What protects the agent and its plugins from the OOM killer is not for what people run.
Status set_oom_score(pid_t pid, int wanted) {
    const std::string file = fmt::format("/proc/{}/oom_score_adj", pid);
    char score[16] = {};
    if (wanted > 0 ||
        (sys::read_small_at(AT_FDCWD, file.c_str(), score, sizeof score) > 0 && score[0] == '-'))
        sys::write_small_at(AT_FDCWD, file.c_str(), std::to_string(std::max(wanted, 0)).c_str());
    return {};
}

// In the words that people and scripts know from Nomad, which are those of Go's os/exec.
Error cannot_exec(const std::string& command, int number) {
    if (number == ENOENT && command.find('/') == std::string::npos)
        return make_error(Code::Unknown,
                          "failed to start command: exec: \"{}\": executable file not found in $PATH",
                          command);
    std::string what = std::strerror(number);
    what[0] = static_cast<char>(std::tolower(static_cast<unsigned char>(what[0])));
    return make_error(Code::Unknown, "failed to start command: fork/exec {}: {}", command, what);
}

// The session of `pid`, or the pid alone when it leads none: never a session that was there before it.
struct Target {
    pid_t pid;
    UniqueFd pidfd;
    bool leads;
};
std::optional<Target> target_of(const std::string& pid_file) {
    auto text = pid_file.empty() ? Result<std::string>(std::string()) : read_file(pid_file, 64);
    auto pid = text ? parse_int(trim(*text)) : std::nullopt;
    if (!pid || *pid <= 1) return std::nullopt;
    Target target{static_cast<pid_t>(*pid), UniqueFd(sys::pidfd_open(static_cast<pid_t>(*pid))), false};
    target.leads = sys::read_proc_stat(target.pid).session == target.pid;
    return target;
}

// How many living processes the session has; each gets the signal.
size_t signal_session(pid_t session, int signal) {
    size_t found = 0;
    DIR* proc = ::opendir("/proc");
    while (dirent* entry = proc ? ::readdir(proc) : nullptr) {
        auto pid = parse_int(entry->d_name);
        if (!pid) continue;
        UniqueFd pidfd(sys::pidfd_open(static_cast<pid_t>(*pid)));
        // Read after the open: the descriptor is of the process that is looked at.
        sys::ProcStat stat = sys::read_proc_stat(static_cast<pid_t>(*pid));
        if (!stat.found || stat.session != session || stat.state == 'Z' || stat.state == 'X') continue;
        ++found;
        signal_process(pidfd.get(), static_cast<pid_t>(*pid), signal);
    }
    if (proc) ::closedir(proc);
    return found;
}

}  // namespace

Result<ExecEnds> make_exec_ends(bool tty, const std::optional<ProcessUser>& user) {
    ExecEnds ends;
    if (!tty) {
        DROVER_CHECK(make_pipe(ends.child_in, ends.in));
        DROVER_CHECK(make_pipe(ends.out, ends.child_out));
        DROVER_CHECK(make_pipe(ends.err, ends.child_err));
    } else {
        ends.out.reset(::posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC));
        if (!ends.out) return Error::from_errno("open a terminal");
        if (::unlockpt(ends.out.get()) != 0) return Error::from_errno("unlock the terminal");
        ends.child_in.reset(::ioctl(ends.out.get(), TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC));
        if (!ends.child_in) return Error::from_errno("open the terminal's other end");
        // The program's user may open its own terminal.
        if (user && ::fchown(ends.child_in.get(), user->uid, static_cast<gid_t>(-1)) != 0)
            return Error::from_errno("change the terminal's owner");
        ends.in = UniqueFd(::fcntl(ends.out.get(), F_DUPFD_CLOEXEC, 0));
        if (!ends.in) return Error::from_errno("duplicate a descriptor");
    }
    for (const UniqueFd* fd : {&ends.in, &ends.out, &ends.err})
        if (*fd) set_nonblocking(*fd);
    return ends;
}

Result<ExecChild> spawn_exec(const ExecProgram& program, bool tty, ExecEnds& ends) {
    if (program.command.empty()) return make_error(Code::InvalidArgument, "command: must not be empty");
    Launch what{.argv = {program.command}, .environment = &program.env};
    what.argv.insert(what.argv.end(), program.args.begin(), program.args.end());
    const int in = ends.child_in.get();
    what.descriptors = {in, tty ? in : ends.child_out.get(), tty ? in : ends.child_err.get()};
    what.terminal = tty;
    if (!program.cgroup.empty()) {
        DROVER_TRY(const auto group,
                   cgroup::Cgroup::open(program.cgroup, cgroup::mounted(), program.cgroup_overrides));
        what.cgroup_files = group.join_files();
    }
    what.network_namespace = program.network_namespace;
    if (program.user) what.user = LaunchUser{program.user->uid, program.user->gid, program.user->groups};
    what.work_dir = program.work_dir.empty() ? "/" : program.work_dir;
    what.gate = [&program](pid_t pid) { return set_oom_score(pid, program.oom_score_adj); };
    int exec_errno = 0;
    auto child = launch(what, &exec_errno);
    for (UniqueFd* fd : {&ends.child_in, &ends.child_out, &ends.child_err}) fd->reset();
    if (exec_errno != 0) return cannot_exec(program.command, exec_errno);
    if (!child) return std::move(child).error();
    return ExecChild{child->pid, std::move(child->pidfd)};
}

void end_exec_session(pid_t session, int pidfd, const std::string& pid_file, int signal) {
    std::optional<Target> target = target_of(pid_file);
    const int64_t deadline = mono_now() + kKillNs;
    for (;;) {
        size_t left = signal_session(session, signal);
        if (target && target->leads) left += signal_session(target->pid, signal);
        if (target && !target->leads) signal_process(target->pidfd.get(), target->pid, signal);
        if (signal != SIGKILL) return;
        // Forks in flight are found by the next round.
        if (left == 0 && sys::pidfd_exited(pidfd, 0)) return;
        if (mono_now() > deadline) return;
        sys::nap_ms(2);
    }
}

}  // namespace drover::sdk
