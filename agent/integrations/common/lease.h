// SPDX-License-Identifier: Apache-2.0
// How long something is good that Vault or Consul has given, and when to see to it. Pure.
#pragma once
#include <algorithm>
#include <cstdint>

#include "base/clock.h"
#include "proto/client/secrets.pb.h"

namespace drover::agent {

// Of a number that somebody else has sent.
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

// What can be renewed is at half of its time, so that there is as much again to try in vain; what cannot is
// replaced when a tenth is left.
inline int64_t renewal_time(const client::Lease& lease) {
    if (lease.length() == 0) return INT64_MAX;
    return lease.since() + (lease.renewable() ? lease.length() / 2 : lease.length() / 10 * 9);
}

// Whether renewals lead nowhere any more: whatever gives it has a longest time, and that is nearly over.
inline bool is_worn_out(const client::Lease& renewed, int64_t first_length) {
    // Vault counts whole seconds, and 0 here means "less than one", not "unlimited".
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
