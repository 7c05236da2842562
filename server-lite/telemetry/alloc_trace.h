// SPDX-License-Identifier: Apache-2.0
// Builds an OTLP/JSON trace of an allocation, from the request to its start. All timestamps are read from the
// state afterwards, so no trace context is propagated. Pure.
#pragma once
#include <span>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// What led to an allocation. Times are Unix ns.
struct Origin {
    int64_t requested = 0;  // when the first evaluation was created or became due
    int64_t blocked = 0;    // when it blocked for lack of capacity, or 0
    std::string trigger;
};

struct AllocTrace {
    AllocPtr alloc;  // the allocation when it left the pending state
    Origin origin;
};

// Returns the body of a /v1/traces request. It has only names and times, never job contents or error
// messages.
std::string otlp_json(std::span<const AllocTrace> traces, const std::string& region,
                      const std::string& server);

}  // namespace drover::server
