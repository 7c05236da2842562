// SPDX-License-Identifier: Apache-2.0
// The "client" section of `drover agent-info`.
#pragma once
#include <map>
#include <string>

#include "agent/link/server_link.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::agent {

inline std::map<std::string, std::string> client_stats(const std::string& node_id, const ServerLink& link,
                                                       size_t allocs) {
    const auto figures = link.figures();
    const int64_t last = figures.last_heartbeat_mono_ns;
    return {{"node_id", node_id},
            {"known_servers", join(figures.servers, ",")},
            {"num_allocations", fmt::format("{}", allocs)},
            {"heartbeat_ttl", format_duration(figures.heartbeat_ttl_ns)},
            {"last_heartbeat", last == 0 ? "never" : format_duration(mono_now() - last)}};
}

}  // namespace drover::agent
