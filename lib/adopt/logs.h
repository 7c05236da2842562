// SPDX-License-Identifier: Apache-2.0
// The output of an adopted task. Nomad's logmon keeps writing the log files, so that the node can go back to
// Nomad. A relay (helper/relay.cpp) stands by to replace it. All functions block.
#pragma once
#include <functional>

#include "adopt/handle.h"

namespace drover::migrate {

// Returns the path of a FIFO relative to the allocation directory.
std::string nomad_fifo_path(const std::string& task, const std::string& stream);

// Starts the task's relay, unless it is running. `destination` returns the FIFO that logd reads for a stream.
// The relay runs in the cgroup <cgroup_parent>/relays.
Status start_log_relay(const AdoptedTask& task, const std::function<std::string(const char*)>& destination,
                       const std::string& cgroup_parent);

// Returns the Unix time of the last write to the task's FIFOs in nanoseconds, or 0 if they are gone.
int64_t last_output_ns(const AdoptedTask& task);

// Waits until the output of an exited task has been read, for at most ten seconds.
void await_end_of_output(const AdoptedTask& task);

// Removes the FIFOs, which ends the relay.
Status remove_nomad_fifos(const AdoptedTask& task);

}  // namespace drover::migrate
