// SPDX-License-Identifier: Apache-2.0
// Size, time and concurrency limits of the HTTP client.
#pragma once
#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace drover::http {

constexpr size_t kUrlBytesMax = 2u << 20;  // large, because `alloc exec` passes its command in the URL
// Size limit for the status line and headers together. It includes interim responses and trailers.
constexpr size_t kHeadBytesMax = 256u << 10;
constexpr size_t kHeadersMax = 1000;
constexpr uint64_t kBodyBytesMax = 64u << 20;  // default for responses that are read into memory
constexpr int kRedirectsMax = 10;              // for callers that follow redirects
constexpr int64_t kConnectNs = 10 * kSecond;
constexpr int kLookupsMax = 64;            // concurrent DNS lookups
constexpr size_t kIdleConnectionsMax = 8;  // pool size per client

}  // namespace drover::http
