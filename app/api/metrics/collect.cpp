// SPDX-License-Identifier: Apache-2.0
#include "api/metrics/collect.h"

#include <unistd.h>

#include "api/server/services.h"
#include "proto/agent/config.pb.h"

namespace drover::api {
namespace {

std::string own_host_name() {
    char name[256] = "";
    ::gethostname(name, sizeof name - 1);
    return name;
}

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

// Applies `prefix_filter`: the longest matching prefix decides, and blocking wins a tie.
bool is_published(const agentconfig::Telemetry& config, std::string_view family) {
    bool allowed = !config.has_filter_default() || config.filter_default();
    if (config.prefix_filter().empty()) return allowed;
    const auto name = fmt::format("nomad.{}", family);
    size_t longest = 0;
    for (const std::string_view rule : config.prefix_filter()) {
        if (rule.empty() || rule.size() < longest || !name.starts_with(rule.substr(1))) continue;
        allowed = rule[0] == '+' && (rule.size() > longest || allowed);
        longest = rule.size();
    }
    return allowed;
}

void apply_telemetry_config(const agentconfig::AgentConfig& config, cluster::MetricsResponse& metrics) {
    const auto& telemetry = config.telemetry();
    const auto erase = [](auto& list, const auto& unwanted) {
        list.erase(std::remove_if(list.begin(), list.end(), unwanted), list.end());
    };
    erase(*metrics.mutable_gauges(),
          [&](const Metric& gauge) { return !is_published(telemetry, gauge.name()); });
    erase(*metrics.mutable_counters(), [&](const Metric& counter) {
        return counter.name() == ports::kReadableNamespace ||
               !is_published(telemetry, counter_family(counter));
    });
    if (telemetry.disable_hostname()) return;
    static const std::string kHostName = own_host_name();
    const auto& host = telemetry.use_node_name() ? config.name() : kHostName;
    for (auto* list : {metrics.mutable_gauges(), metrics.mutable_counters()})
        for (auto& metric : *list) (*metric.mutable_labels())["host"] = host;
}

}  // namespace

cluster::MetricsRequest metrics_request(const Services& services, std::string token) {
    cluster::MetricsRequest request;
    request.set_server(services.options.server);
    request.set_auth_token(std::move(token));
    if (services.options.node) request.set_node_id(services.options.node->node_id());
    return request;
}

void complete_metrics(const Services& services, ports::MetricsScope scope,
                      cluster::MetricsResponse& metrics) {
    const auto& options = services.options;
    if (options.node) add_client_metrics(*options.node, std::move(scope), metrics);
    ports::add_gauge(metrics, "nomad.agent.http.connections", {}, services.connections.load());
    ports::add_gauge(metrics, "nomad.agent.http.requests", {}, services.requests.load());
    ports::add_gauge(metrics, "nomad.agent.http.errors", {}, services.errors.load());
    if (options.agent.gauges)
        for (const auto& [name, value] : options.agent.gauges()) ports::add_gauge(metrics, name, {}, value);
    apply_telemetry_config(
        options.agent.config ? *options.agent.config() : agentconfig::AgentConfig::default_instance(),
        metrics);
}

std::string_view counter_family(const Metric& counter) {
    const std::string_view name = counter.name();
    const bool part = name.ends_with(".sum") || name.ends_with(".count") || name.ends_with(".bucket");
    return part ? name.substr(0, name.rfind('.')) : name;
}

}  // namespace drover::api
