// SPDX-License-Identifier: Apache-2.0
#include "api/routes/metrics.h"

#include <sys/resource.h>
#include <unistd.h>

#include "api/routes/metrics_format.h"
#include "api/server/context.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "ports/metrics.h"
#include "ports/node_port.h"

namespace drover::api {
namespace {

std::string own_host_name() {
    char name[256] = "";
    ::gethostname(name, sizeof name - 1);
    return name;
}

// Of the agent's process, under the names that they have in every program that Prometheus scrapes.
std::string process_metrics() {
    const auto stat = read_file("/proc/self/stat").value_or("");
    const auto fields = split(std::string_view(stat).substr(stat.rfind(')') + 1), ' ');
    if (fields.size() < 23) return "";
    const auto field = [&](size_t number) {
        return parse_double(fields[number - 2]).value_or(0);
    };  // of proc(5)
    std::string text;
    const auto add = [&](std::string_view name, std::string_view type, auto value) {
        text += fmt::format("# TYPE process_{0} {1}\nprocess_{0} {2}\n", name, type, value);
    };
    const auto ticks = static_cast<double>(::sysconf(_SC_CLK_TCK));
    add("cpu_seconds_total", "counter", (field(14) + field(15)) / ticks);
    add("threads", "gauge", field(20));
    add("virtual_memory_bytes", "gauge", field(23));
    add("resident_memory_bytes", "gauge", field(24) * static_cast<double>(::sysconf(_SC_PAGESIZE)));
    for (const auto& line : split(read_file("/proc/stat").value_or(""), '\n'))
        if (line.starts_with("btime "))
            add("start_time_seconds", "gauge", parse_double(line.substr(6)).value_or(0) + field(22) / ticks);
    if (const auto open = list_dir("/proc/self/fd")) add("open_fds", "gauge", open->size());
    if (rlimit limit{}; ::getrlimit(RLIMIT_NOFILE, &limit) == 0) add("max_fds", "gauge", limit.rlim_cur);
    return text;
}

// Adds the client's metrics for the node and namespaces that the servers included in `metrics` for this
// caller. `scope` is what the caller may see even without a response from the servers.
void add_client_metrics(ports::NodePort& node, ports::MetricsScope scope, cluster::MetricsResponse& metrics) {
    for (const auto& counter : metrics.counters())
        if (counter.name() == ports::kReadableNamespace)
            for (const auto& label : counter.labels()) scope.namespaces.insert(label.second);
    ports::MetricLabels known;  // the node's status is among them, which only servers know
    for (const auto& gauge : metrics.gauges())
        if (gauge.name() == "client.allocated.cpu")
            known.insert(gauge.labels().begin(), gauge.labels().end());
    scope.node = scope.node || !known.empty();
    const int first = metrics.gauges_size();
    node.add_metrics(scope, metrics);
    for (int i = first; i < metrics.gauges_size(); ++i) {
        auto& labels = *metrics.mutable_gauges(i)->mutable_labels();
        if (labels.count("node_id") == 0) continue;
        for (const auto& [name, value] : known) labels[name] = value;
    }
}

void answer_metrics(const ExchangePtr& exchange, Result<cluster::MetricsResponse> of_servers, bool text) {
    const auto& services = exchange->services;
    const bool all = !of_servers && !services.options.access_control;
    auto metrics = of_servers ? std::move(*of_servers) : cluster::MetricsResponse();
    if (services.options.node) add_client_metrics(*services.options.node, {all, all, {}}, metrics);
    auto& counters = *metrics.mutable_counters();
    counters.erase(
        std::remove_if(counters.begin(), counters.end(),
                       [](const auto& counter) { return counter.name() == ports::kReadableNamespace; }),
        counters.end());
    ports::add_gauge(metrics, "nomad.agent.http.connections", {}, services.connections.load());
    ports::add_gauge(metrics, "nomad.agent.http.requests", {}, services.requests.load());
    ports::add_gauge(metrics, "nomad.agent.http.errors", {}, services.errors.load());
    if (const auto& gauges = services.options.agent.gauges)
        for (const auto& [name, value] : gauges()) ports::add_gauge(metrics, name, {}, value);
    static const std::string host = own_host_name();
    if (!text) return exchange->reply_json(metrics_json(metrics, host, unix_now()));
    Response response;
    response.content_type = "text/plain; version=0.0.4; charset=utf-8";
    response.body = metrics_text(metrics, host) + process_metrics();
    exchange->reply(std::move(response));
}

}  // namespace

// Not through ask(): an agent that sees no server still tells about itself.
void metrics(const ExchangePtr& exchange) {
    const auto& options = exchange->services.options;
    const bool text = exchange->request.param_or("format", "") == "prometheus";
    if (text && !options.prometheus_metrics) return exchange->fail(415, "Prometheus is not enabled");
    cluster::MetricsRequest request;
    request.set_server(options.server);
    request.set_auth_token(token_of(exchange->request));
    if (options.node) request.set_node_id(options.node->node_id());
    ports::call<cluster::MetricsResponse>(
        *options.cluster, "Cluster.Metrics", std::move(request),
        [exchange, text](Result<cluster::MetricsResponse> result) {
            exchange->run_blocking([exchange, text, result = std::move(result)]() mutable {
                answer_metrics(exchange, std::move(result), text);
            });
        },
        exchange->cancel);
}

}  // namespace drover::api
