// SPDX-License-Identifier: Apache-2.0
// Builds an OTLP/JSON trace of an allocation, from the scheduling request until the allocation starts. The
// trace is reconstructed from timestamps in the state, so components need not propagate a trace context. The
// functions have no side effects.
#pragma once
#include <span>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// When and why an allocation was requested. Times are in nanoseconds since the Unix epoch.
struct Origin {
    int64_t requested = 0;  // when the first evaluation was created or became due
    int64_t blocked = 0;    // when an evaluation blocked for lack of capacity; 0 if none did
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
