// SPDX-License-Identifier: Apache-2.0
// Watches and signals the task process that the shim supervises: by pidfd, or by PID and start time where
// seccomp blocks pidfds.
#include <signal.h>
#include <sys/wait.h>

#include "plugin-sdk/shim/shim.h"

namespace drover::shim {

bool is_there(const Shim& shim) {
    const sys::ProcStat stat = sys::read_proc_stat(shim.record.pid);
    return stat.found && stat.start_ticks == shim.record.start_ticks;
}

bool has_exited(const Shim& shim) {
    if (shim.pidfd >= 0) return sys::pidfd_exited(shim.pidfd, 0);
    const sys::ProcStat stat = sys::read_proc_stat(shim.record.pid);
    return !stat.found || stat.state == 'Z' || stat.start_ticks != shim.record.start_ticks;
}

bool send_signal(const Shim& shim, int number) {
    if (shim.pidfd >= 0) {
        if (sys::pidfd_signal(shim.pidfd, number)) return true;
        if (errno != ENOSYS && errno != EPERM) return false;
    }
    if (!is_there(shim)) return errno = ESRCH, false;
    return ::kill(shim.record.pid, number) == 0;
}

void reap(Shim& shim, int options) {
    siginfo_t info{};
    if (shim.is_child) ::waitid(P_PID, static_cast<id_t>(shim.record.pid), &info, options);
    shim.is_child = false;
}

}  // namespace drover::shim
