// SPDX-License-Identifier: Apache-2.0
// The timeouts with which a client looks for a server. A new leader derives from them how long a healthy
// client can stay silent. All releases use these values.
#pragma once
#include <algorithm>

#include "base/clock.h"

namespace drover::model {

// The timeout of a heartbeat at one server. Two attempts fit into the default `heartbeat_grace`.
inline constexpr int64_t kHeartbeatTimeoutNs = 4 * kSecond;
// The longest backoff after a heartbeat has failed at every server.
inline constexpr int64_t kHeartbeatBackoffMaxNs = 15 * kSecond;
// How long calls to a server can still fail after it has returned.
inline constexpr int64_t kReconnectBackoffNs = 2 * kSecond;

// Returns how long after an election a healthy client's heartbeat can arrive. The client first finishes its
// heartbeat interval, or a failing attempt and its backoff. It may then try each server that has lost power,
// which is a minority of `servers`.
constexpr int64_t time_to_find_leader(int64_t interval_ns, size_t servers) {
    return std::max(interval_ns, kHeartbeatTimeoutNs + kReconnectBackoffNs + kHeartbeatBackoffMaxNs) +
           static_cast<int64_t>(servers / 2) * kHeartbeatTimeoutNs;
}

}  // namespace drover::model
