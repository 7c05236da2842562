// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/signal_all.h"

#include <algorithm>

#include "base/fd.h"
#include "base/sys/proc.h"
#include "cgroup/cgroup.h"

namespace drover::sdk {

Status signal_cgroup(const cgroup::Cgroup& group, int number) {
    constexpr size_t kOpenPidsMax = 256;
    DROVER_TRY(const auto pids, group.procs());
    for (size_t first = 0; first < pids.size(); first += kOpenPidsMax) {
        std::vector<std::pair<pid_t, UniqueFd>> pinned;
        for (size_t i = first; i < std::min(pids.size(), first + kOpenPidsMax); ++i)
            pinned.emplace_back(pids[i], UniqueFd(sys::pidfd_open(pids[i])));
        // List again, because a process outside the cgroup may have reused a PID before it was opened.
        DROVER_TRY(const auto members, group.procs());
        for (const auto& [pid, pidfd] : pinned)
            if (pidfd.get() >= 0 && std::ranges::binary_search(members, pid))
                sys::pidfd_signal(pidfd.get(), number);
    }
    return {};
}

}  // namespace drover::sdk
