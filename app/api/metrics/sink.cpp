// SPDX-License-Identifier: Apache-2.0
#include "api/metrics/sink.h"

#include <poll.h>

#include "base/clock.h"
#include "base/host_port.h"
#include "base/log.h"
#include "http/client.h"
#include "http/lookup.h"
#include "http/wait.h"

namespace drover::api {
namespace {

constexpr size_t kMetricBatchesQueuedMax = 8;
constexpr size_t kMetricDatagramBytes = 1400;    // fits an Ethernet frame
constexpr size_t kMetricLineBytesMax = 8 << 10;  // the default receive buffer of DogStatsD
constexpr int64_t kMetricsTimeoutNs = 10 * kSecond;
// UDP does not notice that a server has moved, so its name is resolved again.
constexpr int64_t kMetricsResolveNs = kMinute;
constexpr int64_t kMetricsWarningNs = 10 * kMinute;

Result<drover::http::Address> datagram_address(const std::string& text, drover::http::Canceller& canceller) {
    if (constexpr std::string_view kUnix = "unix://"; text.starts_with(kUnix))
        return drover::http::unix_address(text.substr(kUnix.size()));
    DROVER_TRY(const auto target, parse_host_port(text));
    const auto port = static_cast<uint16_t>(target.port);
    auto found = drover::http::numeric_address(target.host, port);
    if (found.empty()) {
        DROVER_TRY(const auto lookup, drover::http::Lookup::start(target.host, port, &canceller));
        drover::http::wait_for({lookup.fd(), POLLIN, mono_now() + kMetricsTimeoutNs});
        if (drover::http::is_ready(lookup.fd(), POLLIN) && !canceller.cancelled()) {
            DROVER_TRY(found, lookup.take());
        }
    }
    if (found.empty()) return make_error(Code::DeadlineExceeded, "lookup {}: timed out", target.host);
    // Prefers IPv4, on which statsd servers listen by default.
    return *std::ranges::min_element(found, {},
                                     [](const auto& one) { return one.storage.ss_family != AF_INET; });
}

// Returns as many whole lines as fit into a datagram, but at least one.
std::string_view first_datagram(std::string_view lines) {
    const size_t end = lines.rfind('\n', kMetricDatagramBytes - 1);
    return lines.substr(0, (end == std::string_view::npos ? lines.find('\n') : end) + 1);
}

}  // namespace

MetricsSink::MetricsSink(std::string address, Transport transport)
    : address_(std::move(address)), transport_(transport), thread_({.queue_max = kMetricBatchesQueuedMax}) {}

MetricsSink::~MetricsSink() {
    canceller_.cancel();
    thread_.stop(ThreadPool::Queued::Drop);
}

void MetricsSink::send(std::string lines) {
    thread_.post([this, lines = std::move(lines)] {
        const auto sent = write(lines);
        if (sent || canceller_.cancelled()) return;
        connection_ = {};
        if (mono_now() < quiet_until_) return;
        quiet_until_ = mono_now() + kMetricsWarningNs;
        log::warn("agent.telemetry", "dropping metrics until the metrics server is reachable",
                  {{"address", address_}, {"error", sent.error().message()}});
    });
}

Status MetricsSink::connect() {
    if (transport_ == Transport::Stream) {
        DROVER_TRY(connection_, drover::http::Client().dial("http://" + address_, &canceller_));
        return {};
    }
    DROVER_TRY(const auto to, datagram_address(address_, canceller_));
    UniqueFd fd(::socket(to.storage.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (!fd || ::connect(fd.get(), to.get(), to.size) != 0) return Error::from_errno("connect");
    connection_ = drover::http::Connection(drover::http::Socket(std::move(fd), &canceller_));
    resolve_at_ = mono_now() + kMetricsResolveNs;
    return {};
}

Status MetricsSink::write(std::string_view lines) {
    const bool datagrams = transport_ == Transport::Datagram;
    if (!connection_ || (datagrams && mono_now() >= resolve_at_)) DROVER_CHECK(connect());
    const int64_t deadline = mono_now() + kMetricsTimeoutNs;
    while (!lines.empty() && !canceller_.cancelled()) {
        if (mono_now() >= deadline) return Error(Code::DeadlineExceeded, "write: timed out");
        const auto next = datagrams ? first_datagram(lines) : lines;
        if (datagrams && next.size() > kMetricLineBytesMax) {  // would fail the rest of the batch
            lines.remove_prefix(next.size());
            continue;
        }
        DROVER_TRY(const auto written, connection_.write(next));
        lines.remove_prefix(written.bytes);
        if (written.wait_for != 0) drover::http::wait_for({connection_.fd(), written.wait_for, deadline});
    }
    return {};
}

}  // namespace drover::api
