// SPDX-License-Identifier: Apache-2.0
// The protocol by which an HTTP caller can send a write more than once, and have it applied once.
#pragma once
#include <cstdint>
#include <string_view>

#include "base/clock.h"

namespace drover::ports {

// A UUID that is the same in all attempts.
inline constexpr std::string_view kRequestIdHeader = "x-drover-request-id";
// The time of the first attempt on a server's clock, in unix ns.
inline constexpr std::string_view kRequestTimeHeader = "x-drover-request-time";

// The leader refuses older requests. It stores IDs for a minute; the rest is for the write to be committed.
inline constexpr int64_t kRequestAgeMaxNs = 45 * kSecond;

}  // namespace drover::ports
