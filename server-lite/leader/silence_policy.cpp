// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/silence_policy.h"

#include <algorithm>

#include "base/clock.h"
#include "model/node_instance.h"
#include "model/status.h"
#include "server-lite/leader/restart_event.h"

namespace drover::server {

// A node without an instance ID may not have moved from Nomad yet.
bool should_report_promptly(const model::Node& node) {
    return node.status() == model::kNodeStatusReady &&
           node.attributes().contains(model::kNodeInstanceAttribute) && !agent_is_restarting(node);
}

void SilencePolicy::note_heartbeat(int64_t now, int64_t interval_ns) {
    const int64_t gap = now - std::max(last_heartbeat_, settings_.elected_at);
    if (gap > interval_ns + settings_.grace_ns) reachable_since_ = now;
    last_heartbeat_ = now;
}

void SilencePolicy::note_last_answer(int64_t time) {
    // A longer outage may have affected the nodes too, and machines take different times to boot.
    constexpr int64_t kShortOutageNs = kMinute;
    if (time < settings_.elected_at && time >= settings_.elected_at - kShortOutageNs)
        outage_was_short_ = true;
}

std::optional<int64_t> SilencePolicy::shorten_election_wait(int64_t now, int64_t search_ns, size_t reported,
                                                            size_t nodes) {
    const bool most_have_reported = 2 * reported > nodes;
    if (!may_shorten_ || !outage_was_short_ || !most_have_reported) return std::nullopt;
    may_shorten_ = false;
    // The silent nodes may have had no way to this leader before the others found one.
    const int64_t deadline = search_ns + std::max(now, settings_.elected_at + settings_.grace_ns);
    if (deadline >= settings_.elected_at + settings_.failover_ttl_ns) return std::nullopt;
    return deadline;
}

bool SilencePolicy::is_probably_dead(const Silence& silence, int64_t now, int64_t interval_ns,
                                     int64_t search_ns) const {
    const bool was_reachable_long_enough = now - reachable_since_ >= search_ns;
    if (!was_reachable_long_enough) return false;
    if (!silence.follows_heartbeat)
        return now - silence.since >= search_ns && last_heartbeat_ > silence.since;
    const bool is_overdue = now - silence.since > interval_ns + settings_.grace_ns;
    const bool others_got_through = last_heartbeat_ > silence.since + interval_ns;
    return is_overdue && others_got_through;
}

}  // namespace drover::server
