// SPDX-License-Identifier: Apache-2.0
// Journeys: sees allocations being placed and beginning to run, measures how long that took since they were
// asked for, and hands them to the sender of traces where there is one.
#pragma once
#include <string>
#include <unordered_map>

#include "server-lite/leader/duty.h"
#include "server-lite/telemetry/alloc_trace.h"

namespace drover::server {

class AllocTracer final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& /*state*/) override {}
    void changed(const Effects& effects) override;

 private:
    const Origin& origin_of(const State& state, const AllocBrief& alloc);

    // By evaluation. A large batch job waits for room again and again, each time with a new one.
    std::unordered_map<std::string, Origin> origins_;
};

}  // namespace drover::server
