// SPDX-License-Identifier: Apache-2.0
// Sends traces to an OpenTelemetry collector on a dedicated thread. Traces that arrive during a request are
// batched into the next. Temporary failures are retried, as OTLP specifies. Callers never block: traces that
// overflow the queue or that the collector rejects are dropped and counted. Thread-safe.
#pragma once
#include <condition_variable>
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
    TraceSender(Runtime& runtime, ServerMetrics& metrics, const agentconfig::AgentConfig& config);
    ~TraceSender() { stop(); }
    void stop();  // does not wait for the collector

    void send(std::vector<AllocTrace> traces);

 private:
    void drain();
    bool deliver(const std::string& body);  // returns false if the batch must be dropped

    Runtime& runtime_;
    ServerMetrics& metrics_;
    const std::string url_, region_, server_;
    http::Headers headers_;
    const http::Client client_;
    http::Canceller canceller_;
    const std::unique_ptr<WorkPool> pool_;
    // The last failure, so that repeats of it are logged once. Only deliver() accesses it.
    std::string failure_;
    std::condition_variable stopping_;
    std::mutex mutex_;
    std::deque<AllocTrace> queue_;
    bool draining_ = false;
};

}  // namespace drover::server
