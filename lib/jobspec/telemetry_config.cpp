// SPDX-License-Identifier: Apache-2.0
#include "jobspec/telemetry_config.h"

#include <syslog.h>

#include "base/clock.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

constexpr int64_t kCollectionIntervalMinNs = 10 * kMillisecond;

constexpr std::pair<std::string_view, int> kSyslogFacilities[] = {
    {"KERN", LOG_KERN},     {"USER", LOG_USER},     {"MAIL", LOG_MAIL},         {"DAEMON", LOG_DAEMON},
    {"AUTH", LOG_AUTH},     {"SYSLOG", LOG_SYSLOG}, {"LPR", LOG_LPR},           {"NEWS", LOG_NEWS},
    {"UUCP", LOG_UUCP},     {"CRON", LOG_CRON},     {"AUTHPRIV", LOG_AUTHPRIV}, {"FTP", LOG_FTP},
    {"LOCAL0", LOG_LOCAL0}, {"LOCAL1", LOG_LOCAL1}, {"LOCAL2", LOG_LOCAL2},     {"LOCAL3", LOG_LOCAL3},
    {"LOCAL4", LOG_LOCAL4}, {"LOCAL5", LOG_LOCAL5}, {"LOCAL6", LOG_LOCAL6},     {"LOCAL7", LOG_LOCAL7}};

void check_metric_sinks(std::string& findings, const agentconfig::Telemetry& config) {
    const auto address = [&](std::string_view key, const std::string& found, std::string_view expected) {
        if (found.empty()) return;
        if (const auto parsed = parse_host_port(found); !parsed || parsed->port == 0)
            findings += fmt::format("telemetry: {} is {:?}, expected {}\n", key, found, expected);
    };
    address("statsd_address", config.statsd_address(), "host:port");
    address("statsite_address", config.statsite_address(), "host:port");
    if (!config.datadog_address().starts_with("unix:///"))
        address("datadog_address", config.datadog_address(), "host:port or unix:///path");
    if (config.has_collection_interval() && config.collection_interval() < kCollectionIntervalMinNs)
        findings += fmt::format("telemetry: collection_interval is {}, expected {} or more\n",
                                format_duration(config.collection_interval()),
                                format_duration(kCollectionIntervalMinNs));
    for (const auto& rule : config.prefix_filter())
        if (!rule.empty() && rule[0] != '+' && rule[0] != '-')
            findings +=
                fmt::format("telemetry: prefix_filter has {:?}, expected + or - before the prefix\n", rule);
}

void check_trace_export(std::string& findings, const agentconfig::Telemetry& config) {
    const auto& url = config.otlp_endpoint();
    if (!url.empty() && !url.starts_with("http://") && !url.starts_with("https://"))
        findings += "telemetry: otlp_endpoint must begin with http:// or https://\n";
    if (url.starts_with("http://") && !(config.otlp_ca_file().empty() && config.otlp_cert_file().empty()))
        findings += "telemetry: otlp_ca_file and otlp_cert_file need an otlp_endpoint with https://\n";
    if (config.otlp_cert_file().empty() && !config.otlp_key_file().empty())
        findings += "telemetry: otlp_key_file is set, expected otlp_cert_file too\n";
    for (const auto& [name, value] : config.otlp_headers())
        if (name.empty() || name.find_first_of(": \t\r\n") != std::string::npos ||
            value.find_first_of("\r\n") != std::string::npos)
            findings += fmt::format(
                "telemetry: otlp_headers has {:?}, expected a header name with a one-line value\n", name);
}

}  // namespace

std::optional<int> syslog_facility(std::string_view name) {
    const auto wanted = to_upper(name);
    for (const auto& [known, facility] : kSyslogFacilities)
        if (known == wanted) return facility;
    return std::nullopt;
}

std::string telemetry_findings(const agentconfig::AgentConfig& config) {
    std::string findings;
    check_metric_sinks(findings, config.telemetry());
    check_trace_export(findings, config.telemetry());
    if (config.enable_syslog() && !syslog_facility(config.syslog_facility()))
        findings +=
            fmt::format("syslog_facility is {:?}, expected a name such as DAEMON or LOCAL0 to LOCAL7\n",
                        config.syslog_facility());
    return findings;
}

}  // namespace drover::jobspec
