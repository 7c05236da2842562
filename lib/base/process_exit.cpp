// SPDX-License-Identifier: Apache-2.0
#include "base/process_exit.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>

#include <system_error>
#include <thread>

#include "base/sys/proc.h"

namespace drover {
namespace {

constexpr int64_t kLookMs = 50;

void wait_for_end(pid_t pid, uint64_t start_ticks) {
    siginfo_t info{};
    int waited = 0;
    do waited = ::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT);
    while (waited != 0 && errno == EINTR);
    if (waited == 0) return;  // our child, still to be reaped by whoever started it
    for (;; sys::nap_ms(kLookMs)) {
        const sys::ProcStat stat = sys::read_proc_stat(pid);
        if (!stat.found || stat.state == 'Z' || stat.start_ticks != start_ticks) return;
    }
}

}  // namespace

Result<UniqueFd> watch_process_exit(pid_t pid) {
    UniqueFd pidfd(sys::pidfd_open(pid));
    if (pidfd) return pidfd;
    if (errno != ENOSYS && errno != EPERM) return Error::from_errno(fmt::format("pidfd_open {}", pid));

    const sys::ProcStat stat = sys::read_proc_stat(pid);
    if (!stat.found) return make_error(Code::NotFound, "no process {}", pid);
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("pipe");
    UniqueFd ours(ends[0]), until_then(ends[1]);
    try {
        std::thread([pid, start = stat.start_ticks, held = std::move(until_then)] {
            wait_for_end(pid, start);
        }).detach();
    } catch (const std::system_error& error) {
        return Error::from_errno("start a thread", error.code().value());
    }
    return ours;
}

bool signal_process(int pidfd, pid_t pid, int number) {
    if (pidfd >= 0) {
        if (sys::pidfd_signal(pidfd, number)) return true;
        if (errno != ENOSYS && errno != EPERM && errno != EBADF) return false;
    }
    return ::kill(pid, number) == 0;
}

}  // namespace drover
