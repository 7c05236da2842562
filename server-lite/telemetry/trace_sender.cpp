// SPDX-License-Identifier: Apache-2.0
#include "server-lite/telemetry/trace_sender.h"

#include "base/backoff.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "http/retry.h"
#include "http/service_error.h"
#include "proto/agent/config.pb.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

constexpr size_t kTracesQueuedMax = 10'000;
constexpr size_t kTracesAtOnceMax = 256;
constexpr int64_t kCollectorNs = 10 * kSecond;
constexpr size_t kCollectorBytesMax = 64 << 10;
constexpr int64_t kExportRetryFirstNs = 500 * kMillisecond;
constexpr int64_t kExportRetryMaxNs = 30 * kSecond;
constexpr int64_t kExportDeadlineNs = 5 * kMinute;  // for all attempts to send one batch

std::string traces_url(std::string endpoint) {
    while (endpoint.ends_with('/')) endpoint.pop_back();
    return endpoint.ends_with("/v1/traces") ? endpoint : endpoint + "/v1/traces";
}

http::ClientOptions collector_options(const agentconfig::Telemetry& config) {
    http::ClientOptions options;
    options.proxy = http::ProxyOptions::from_environment();
    options.tls.ca_file = config.otlp_ca_file();
    options.tls.cert_file = config.otlp_cert_file();
    options.tls.key_file = config.otlp_key_file();
    return options;
}

bool is_retryable_export(const Result<http::Response>& response) {
    if (!response)
        return response.error().code() == Code::Unavailable ||
               response.error().code() == Code::DeadlineExceeded;
    return response->status == 429 || (response->status >= 502 && response->status <= 504);
}

}  // namespace

TraceSender::TraceSender(Runtime& runtime, ServerMetrics& metrics, const agentconfig::AgentConfig& config)
    : runtime_(runtime),
      metrics_(metrics),
      url_(traces_url(config.telemetry().otlp_endpoint())),
      region_(config.region()),
      server_(config.name()),
      client_(collector_options(config.telemetry())),
      pool_(runtime.waiting_pool(1)) {
    headers_.emplace_back("Content-Type", "application/json");
    for (const auto& [name, value] : config.telemetry().otlp_headers()) headers_.emplace_back(name, value);
}

void TraceSender::stop() {
    {
        const std::lock_guard lock(mutex_);
        canceller_.cancel();
    }
    stopping_.notify_all();
    pool_->stop();
}

void TraceSender::send(std::vector<AllocTrace> traces) {
    {
        const std::lock_guard lock(mutex_);
        const size_t taken = std::min(traces.size(), kTracesQueuedMax - queue_.size());
        metrics_.add(ServerMetrics::Count::TracesDropped, traces.size() - taken);
        for (size_t i = 0; i < taken; ++i) queue_.push_back(std::move(traces[i]));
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
        const bool sent = deliver(otlp_json(batch, region_, server_));
        metrics_.add(sent ? ServerMetrics::Count::TracesSent : ServerMetrics::Count::TracesDropped,
                     batch.size());
    }
}

bool TraceSender::deliver(const std::string& body) {
    const http::Request request{
        .method = "POST", .url = url_, .headers = headers_, .body = body, .canceller = &canceller_};
    const int64_t deadline = runtime_.mono_now() + kExportDeadlineNs;
    for (Backoff backoff(kExportRetryFirstNs, kExportRetryMaxNs);;) {
        const auto response = client_.call(request, kCollectorNs, kCollectorBytesMax);
        if (response && response->status / 100 == 2) {
            failure_.clear();
            return true;
        }
        if (canceller_.cancelled()) return false;
        const bool retry = is_retryable_export(response) && runtime_.mono_now() < deadline;
        const std::string message = retry ? "trace export failed, and will be retried"
                                          : "traces are dropped until the collector accepts them";
        if (std::exchange(failure_, message) != message)
            log::warn("server.traces", message,
                      {{"error",
                        (response ? http::service_error(request, *response) : response.error()).message()}});
        if (!retry) return false;
        int64_t delay = backoff.next(runtime_.random());
        if (const auto asked =
                response ? http::retry_after(response->headers, runtime_.unix_now()) : std::nullopt)
            delay = std::clamp(*asked, delay, kExportDeadlineNs);
        std::unique_lock lock(mutex_);
        runtime_.wait(
            stopping_, lock, [this] { return canceller_.cancelled(); }, delay);
    }
}

}  // namespace drover::server
