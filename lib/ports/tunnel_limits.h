// SPDX-License-Identifier: Apache-2.0
// The limits of reverse tunnels (proto/cluster/tunnel.proto) on which agents and servers must agree.
#pragma once
#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace drover::ports {

constexpr size_t kTunnelChunkBytes = size_t{128} << 10U;  // the most data in one call
constexpr int64_t kTunnelAcceptNs = 5 * kSecond;          // how long a node may take to accept a tunnel
constexpr int64_t kTunnelKeepAliveNs = 10 * kSecond;      // each end calls at least this often
constexpr int64_t kTunnelExpiryNs = 30 * kSecond;  // a tunnel closes if one end is silent for this long

}  // namespace drover::ports
