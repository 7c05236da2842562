// SPDX-License-Identifier: Apache-2.0
// Journey: an allocation's way from the request for it to its start, and the same as a trace in the JSON of
// OpenTelemetry's protocol. All times are read from the state afterwards, so nothing is carried along the
// way. Pure.
#pragma once
#include <span>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// Unix ns.
struct Origin {
    int64_t requested = 0;  // the first evaluation was made, or was due
    int64_t blocked = 0;  // it found no room; 0: it did
    std::string trigger;
};

struct AllocTrace {
    AllocPtr alloc;  // as it was when it ceased to be pending
    Origin origin;
};

// The body of a request to /v1/traces. Names and times only: no text of a job or of an error is in it.
std::string otlp_json(std::span<const AllocTrace> journeys, const std::string& region,
                      const std::string& server);

}  // namespace drover::server
