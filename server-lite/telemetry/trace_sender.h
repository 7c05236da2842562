// SPDX-License-Identifier: Apache-2.0
// TraceSender: brings journeys to an OpenTelemetry collector, on a thread of its own. What comes while a
// request is under way goes together into the next. Nobody ever waits for it: what the collector does not
// take, and what does not fit into the queue, is dropped and counted. Thread-safe.
#pragma once
#include <deque>
#include <mutex>

#include "http/client.h"
#include "server-lite/runtime/runtime.h"
#include "server-lite/telemetry/alloc_trace.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::server {

class ServerMetrics;

class TraceSender {
 public:
    TraceSender(Runtime& runtime, ServerMetrics& measures, const agentconfig::AgentConfig& config);
    ~TraceSender() { stop(); }
    void stop();  // without waiting for the collector

    void send(std::vector<AllocTrace> journeys);

 private:
    void drain();
    Status deliver(std::span<const AllocTrace> batch);

    ServerMetrics& measures_;
    const std::string url_, region_, server_;
    const http::Client client_;
    http::Canceller canceller_;
    const std::unique_ptr<WorkPool> pool_;
    bool failing_ = false;  // of drain() alone
    std::mutex mutex_;
    std::deque<AllocTrace> queue_;
    bool draining_ = false;
};

}  // namespace drover::server
