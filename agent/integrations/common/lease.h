// SPDX-License-Identifier: Apache-2.0
// Expiry and renewal times of Vault and Consul leases.
#pragma once
#include <algorithm>
#include <cstdint>

#include "base/clock.h"
#include "proto/client/secrets.pb.h"

namespace drover::agent {

// Converts an untrusted number of seconds to nanoseconds without overflow.
inline int64_t seconds(int64_t number) {
    constexpr int64_t kMost = int64_t{100} * 365 * 24 * 3600;  // a century
    return std::clamp<int64_t>(number, 0, kMost) * kSecond;
}

inline int64_t end_of(const client::Lease& lease) {
    return lease.length() == 0 ? INT64_MAX : lease.since() + lease.length();
}
inline bool is_over(const client::Lease& lease, int64_t now) {
    return end_of(lease) <= now;
}

// Returns when to refresh a lease. A renewable lease is renewed halfway through, which leaves time for
// retries. Any other lease is replaced after 90% of its duration.
inline int64_t renewal_time(const client::Lease& lease) {
    if (lease.length() == 0) return INT64_MAX;
    return lease.since() + (lease.renewable() ? lease.length() / 2 : lease.length() / 10 * 9);
}

// Whether the lease is so close to its maximum TTL that further renewals are pointless.
inline bool is_near_max_ttl(const client::Lease& renewed, int64_t first_length) {
    // Vault reports whole seconds, so a renewed length of 0 means that less than a second is left. It does
    // not mean that the lease is unlimited.
    return renewed.length() < std::min(first_length, std::max(first_length / 10, 3 * kSecond));
}

inline client::Lease make_lease(int64_t since, int64_t length, bool renewable) {
    client::Lease lease;
    lease.set_since(since);
    lease.set_length(length);
    lease.set_renewable(renewable);
    return lease;
}

// Whether Vault revokes the secret together with the token that requested it.
inline bool ends_with_token(const client::HeldAnswer& secret) {
    return !secret.lease_id().empty() || secret.child_token();
}

}  // namespace drover::agent
