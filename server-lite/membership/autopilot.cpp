// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/autopilot.h"

#include <algorithm>

namespace drover::server {

bool is_healthy(const model::AutopilotConfiguration& config, const cluster::ServerHealth& server,
                const cluster::ServerHealth& leader) {
    return server.serf_status() == "alive" && server.last_term() == leader.last_term() &&
           server.last_contact() <= config.last_contact_threshold() &&
           server.last_index() + config.max_trailing_logs() >= leader.last_index();
}

bool can_remove_voter(const model::AutopilotConfiguration& config, int64_t voters, int64_t bootstrap_expect) {
    const auto least = config.min_quorum() > 0 ? static_cast<int64_t>(config.min_quorum()) : bootstrap_expect;
    return config.cleanup_dead_servers() && voters > least;
}

int64_t required_stable_time(const model::AutopilotConfiguration& config, int64_t led_for_ns) {
    const auto wanted = config.server_stabilization_time();
    return led_for_ns < wanted + wanted / 10 ? 0 : wanted;
}

int64_t failure_tolerance(int64_t voters, int64_t healthy_voters) {
    return std::max<int64_t>(0, healthy_voters - (voters / 2 + 1));
}

}  // namespace drover::server
