// SPDX-License-Identifier: Apache-2.0
#include "api/metrics/exporter.h"

#include <future>

#include "api/metrics/sink.h"
#include "api/metrics/statsd.h"
#include "api/server/services.h"
#include "base/clock.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"

namespace drover::api {
namespace {

// A client reuses the servers' part of its metrics for this long, so that a large cluster does not load them.
constexpr int64_t kRemoteMetricsAgeNs = 10 * kSecond;
constexpr auto kClusterMetricsWait = std::chrono::milliseconds(500);

class PeriodicExporter final : public MetricsExporter {
 public:
    PeriodicExporter(const Services& services, const agentconfig::Telemetry& config, std::string token)
        : services_(services), token_(std::move(token)) {
        using Transport = MetricsSink::Transport;
        const auto add = [this](const std::string& address, Transport transport,
                                const StatsdEncoder& encoder) {
            if (!address.empty())
                targets_.emplace_back(encoder, std::make_unique<MetricsSink>(address, transport));
        };
        const StatsdEncoder plain(StatsdEncoder::Dialect::Plain, {});
        const std::vector<std::string> tags(config.datadog_tags().begin(), config.datadog_tags().end());
        add(config.statsd_address(), Transport::Datagram, plain);
        add(config.statsite_address(), Transport::Stream, plain);
        add(config.datadog_address(), Transport::Datagram, {StatsdEncoder::Dialect::Tagged, tags});
        const std::chrono::nanoseconds interval(config.collection_interval());
        thread_ = std::thread([this, interval, stopped = stop_.get_future()] {
            while (stopped.wait_for(interval) == std::future_status::timeout) publish();
        });
    }

    ~PeriodicExporter() override {
        stop_.set_value();
        thread_.join();
        if (cancel_) cancel_->cancel();
    }

 private:
    using Reply = Result<cluster::MetricsResponse>;

    void publish() {
        refresh_cluster_metrics();
        auto metrics = from_cluster_;
        complete_metrics(services_, {true, true, {}}, metrics);
        for (auto& [encoder, sink] : targets_) sink->send(encoder.encode(metrics));
    }

    // Keeps the last response while no server answers, so that the node's other metrics keep their labels.
    void refresh_cluster_metrics() {
        if (!pending_.valid()) {
            if (mono_now() < fresh_until_) return;
            const auto promise = std::make_shared<std::promise<Reply>>();
            pending_ = promise->get_future();
            cancel_ = std::make_shared<ports::CancelToken>();
            ports::call<cluster::MetricsResponse>(
                *services_.options.cluster, "Cluster.Metrics", metrics_request(services_, token_),
                [promise](Reply reply) { promise->set_value(std::move(reply)); }, cancel_);
            pending_.wait_for(kClusterMetricsWait);
        }
        if (pending_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
        if (auto reply = pending_.get()) from_cluster_ = std::move(*reply);
        // The response is empty until the node has registered.
        if (!services_.options.server)
            fresh_until_ = mono_now() + (from_cluster_.gauges().empty() ? kSecond : kRemoteMetricsAgeNs);
    }

    const Services& services_;
    const std::string token_;
    std::vector<std::pair<StatsdEncoder, std::unique_ptr<MetricsSink>>> targets_;
    cluster::MetricsResponse from_cluster_;
    int64_t fresh_until_ = 0;
    std::future<Reply> pending_;
    std::shared_ptr<ports::CancelToken> cancel_;
    std::promise<void> stop_;
    std::thread thread_;
};

}  // namespace

std::unique_ptr<MetricsExporter> MetricsExporter::start(const Services& services,
                                                        const agentconfig::AgentConfig& config,
                                                        std::string token) {
    const auto& telemetry = config.telemetry();
    if (telemetry.statsd_address().empty() && telemetry.statsite_address().empty() &&
        telemetry.datadog_address().empty())
        return nullptr;
    return std::make_unique<PeriodicExporter>(services, telemetry, std::move(token));
}

}  // namespace drover::api
