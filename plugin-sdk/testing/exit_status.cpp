// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/exit_status.h"

#include <fmt/format.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "base/sys/proc.h"

namespace drover::sdk::testing {
namespace {
constexpr int kSignalStatusBase = 128;
}

int reap(pid_t pid) {
    int status = 0;
    while (::waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : kSignalStatusBase + WTERMSIG(status);
}

std::optional<int> kill_and_reap(pid_t pid) {
    // A process closes its sockets before it can be reaped, but its status is final by then. Only an earlier
    // SIGKILL, such as the OOM killer's, has to be told apart from ours.
    const sys::ProcStat before = sys::read_proc_stat(pid);
    ::kill(pid, SIGKILL);
    const int status = reap(pid);
    if (status != kSignalStatusBase + SIGKILL || before.state == 'Z' || before.wait_status == SIGKILL)
        return status;
    return std::nullopt;
}

bool is_signal_status(int status) {
    return status > kSignalStatusBase && ::sigabbrev_np(status - kSignalStatusBase) != nullptr;
}

std::string describe_exit_status(int status) {
    if (!is_signal_status(status)) return fmt::format("exited with status {}", status);
    return fmt::format("was killed by SIG{}", ::sigabbrev_np(status - kSignalStatusBase));
}

}  // namespace drover::sdk::testing
