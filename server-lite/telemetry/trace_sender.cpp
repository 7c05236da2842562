// SPDX-License-Identifier: Apache-2.0
#include "server-lite/telemetry/trace_sender.h"

#include "base/clock.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

constexpr size_t kTracesQueuedMax = 10'000;
constexpr size_t kTracesAtOnceMax = 256;
constexpr int64_t kCollectorNs = 10 * kSecond;
constexpr size_t kCollectorBytesMax = 64 << 10;

std::string traces_url(std::string endpoint) {
    while (endpoint.ends_with('/')) endpoint.pop_back();
    return endpoint.ends_with("/v1/traces") ? endpoint : endpoint + "/v1/traces";
}

}  // namespace

TraceSender::TraceSender(Runtime& runtime, ServerMetrics& measures, const agentconfig::AgentConfig& config)
    : measures_(measures),
      url_(traces_url(config.telemetry().otlp_endpoint())),
      region_(config.region()),
      server_(config.name()),
      pool_(runtime.pool(1)) {}

void TraceSender::stop() {
    canceller_.cancel();
    pool_->stop();
}

void TraceSender::send(std::vector<AllocTrace> journeys) {
    {
        const std::lock_guard lock(mutex_);
        const size_t taken = std::min(journeys.size(), kTracesQueuedMax - queue_.size());
        measures_.add(ServerMetrics::Count::TracesDropped, journeys.size() - taken);
        for (size_t i = 0; i < taken; ++i) queue_.push_back(std::move(journeys[i]));
        if (std::exchange(draining_, true)) return;
    }
    pool_->post([this] { drain(); });
}

void TraceSender::drain() {
    while (!canceller_.cancelled()) {
        std::vector<AllocTrace> batch;
        {
            const std::lock_guard lock(mutex_);
            for (; !queue_.empty() && batch.size() < kTracesAtOnceMax; queue_.pop_front())
                batch.push_back(std::move(queue_.front()));
            draining_ = !batch.empty();
            if (!draining_) return;
        }
        const auto sent = deliver(batch);
        if (!sent && !failing_ && !canceller_.cancelled())
            log::warn("server.traces", "traces are dropped until the collector takes them",
                      {{"error", sent.error().message()}});
        failing_ = !sent;
        measures_.add(sent ? ServerMetrics::Count::TracesSent : ServerMetrics::Count::TracesDropped,
                      batch.size());
    }
}

Status TraceSender::deliver(std::span<const AllocTrace> batch) {
    http::Request request;
    request.method = "POST";
    request.url = url_;
    request.headers = {{"Content-Type", "application/json"}};
    request.body = otlp_json(batch, region_, server_);
    request.canceller = &canceller_;
    DROVER_TRY(const auto answer, client_.call(std::move(request), kCollectorNs, kCollectorBytesMax));
    if (answer.status / 100 != 2) return make_error(Code::Unavailable, "it answers {}", answer.status);
    return {};
}

}  // namespace drover::server
