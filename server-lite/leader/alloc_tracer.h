// SPDX-License-Identifier: Apache-2.0
// Measures the time from an evaluation's creation until its allocations are placed and started. Also exports
// traces, if tracing is enabled.
#pragma once
#include <string>
#include <unordered_map>

#include "server-lite/leader/duty.h"
#include "server-lite/telemetry/alloc_trace.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {

class TraceSender;

class AllocTracer final : public Duty {
 public:
    AllocTracer(Term& term, ServerMetrics& metrics, TraceSender* traces)
        : Duty(term), metrics_(metrics), traces_(traces) {}
    void begin(const State& /*state*/) override {}
    void changed(const Effects& effects) override;

 private:
    const Origin& origin_of(const State& state, const AllocBrief& alloc);

    ServerMetrics& metrics_;
    TraceSender* const traces_;  // null if tracing is disabled
    // Caches origin_of() by evaluation ID. A large batch job blocks many times, so its chain of evaluations
    // is slow to walk.
    std::unordered_map<std::string, Origin> origins_;
};

}  // namespace drover::server
