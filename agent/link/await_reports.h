// SPDX-License-Identifier: Apache-2.0
// Lets a node that shuts down tell the servers why its tasks have stopped.
#pragma once
#include <thread>

#include "agent/link/server_link.h"
#include "base/clock.h"

namespace drover::agent {

// Blocks until the node has registered and the servers have all allocation updates, or the time is up.
inline void await_reports(const ServerLink& link, int64_t timeout_ns) {
    for (const int64_t deadline = mono_now() + timeout_ns; mono_now() < deadline;) {
        std::this_thread::sleep_for(std::chrono::milliseconds(20));
        if (const auto figures = link.figures(); figures.registered && !figures.has_unsent_updates) return;
    }
}

}  // namespace drover::agent
