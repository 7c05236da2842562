// SPDX-License-Identifier: Apache-2.0
// Signals all processes of a task, rather than only the first.
#pragma once
#include <string_view>

#include "base/result.h"

namespace drover::cgroup {
class Cgroup;
}

namespace drover::sdk {

// Requests this in SignalTask, as in "all:SIGUSR1". The agent sends it only to drivers that declare
// `self_contained`, and repeats the call with the plain name if the driver rejects it.
inline constexpr std::string_view kAllProcessesPrefix = "all:";

// Removes the prefix from a signal's name, and returns whether it was there.
inline bool take_all_processes_prefix(std::string_view& signal) {
    const bool found = signal.starts_with(kAllProcessesPrefix);
    if (found) signal.remove_prefix(kAllProcessesPrefix.size());
    return found;
}

// Signals each process in the cgroup and its descendants once.
Status signal_cgroup(const cgroup::Cgroup& group, int number);

}  // namespace drover::sdk
