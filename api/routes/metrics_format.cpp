// SPDX-License-Identifier: Apache-2.0
#include "api/routes/metrics_format.h"

#include <cmath>

#include "base/clock.h"
#include "base/strings.h"
#include "model/json/json.h"
#include "ports/metrics.h"

namespace drover::api {
namespace {

using Metric = cluster::MetricsResponse::Gauge;

ports::MetricLabels labels_of(const Metric& metric, const std::string& host) {
    return ports::with_label({metric.labels().begin(), metric.labels().end()}, "host", host);
}

// Returns the name of the summary or histogram that a counter belongs to, such as "x" for "x.sum". Returns an
// empty string for a plain counter.
std::string family_of(const Metric& counter) {
    const auto& name = counter.name();
    const bool part = name.ends_with(".sum") || name.ends_with(".count") || name.ends_with(".bucket");
    return part ? name.substr(0, name.rfind('.')) : "";
}

void append_metric(std::string& list, const std::string& name, const ports::MetricLabels& labels,
                   std::string_view values) {
    list += list.empty() ? "{\"Labels\":{" : ",{\"Labels\":{";
    for (const auto& [label, value] : labels) {
        if (list.back() != '{') list += ',';
        model::json::append_quoted(list, label);
        list += ':';
        model::json::append_quoted(list, value);
    }
    list += fmt::format("}},\"Name\":\"nomad.{}\",{}}}", name, values);
}

std::string prometheus_name(const std::string& name) {
    return "nomad_" + replace_all(name, ".", "_");
}

std::string prometheus_line(const Metric& metric, const std::string& host) {
    std::string labels;
    for (const auto& [label, value] : labels_of(metric, host)) {
        const auto escaped =
            replace_all(replace_all(replace_all(valid_utf8(value), "\\", "\\\\"), "\"", "\\\""), "\n", "\\n");
        labels += fmt::format("{}{}=\"{}\"", labels.empty() ? "" : ",", label, escaped);
    }
    const auto value = std::isfinite(metric.value()) ? fmt::format("{}", metric.value()) : "NaN";
    return fmt::format("{}{{{}}} {}\n", prometheus_name(metric.name()), labels, value);
}

}  // namespace

std::string metrics_json(const cluster::MetricsResponse& metrics, const std::string& host, int64_t unix_ns) {
    std::string gauges, counters, samples;
    for (const auto& gauge : metrics.gauges())
        if (std::isfinite(gauge.value()) && gauge.labels().count("quantile") == 0)
            append_metric(gauges, gauge.name(), labels_of(gauge, host),
                          fmt::format("\"Value\":{}", gauge.value()));
    // The value of the last ".sum" counter, which always comes before the matching ".count" counter.
    double sum = 0;
    for (const auto& counter : metrics.counters()) {
        const double value = counter.value();
        if (const auto whole = family_of(counter); whole.empty())
            append_metric(counters, counter.name(), labels_of(counter, host),
                          fmt::format("\"Count\":{0:.0f},\"Sum\":{0}", value));
        else if (counter.name().ends_with(".sum"))
            sum = value;
        else if (counter.name().ends_with(".count"))
            append_metric(samples, whole, labels_of(counter, host),
                          fmt::format("\"Count\":{:.0f},\"Sum\":{},\"Mean\":{}", value, sum,
                                      value > 0 ? sum / value : 0));
    }
    return fmt::format(
        "{{\"Counters\":[{}],\"Gauges\":[{}],\"Points\":[],\"PrecisionGauges\":[],\"Samples\":[{}],"
        "\"Timestamp\":\"{}\"}}",
        counters, gauges, samples, format_utc(unix_ns, "%Y-%m-%d %H:%M:%S +0000 UTC"));
}

// Formats the metrics as Prometheus text, which requires each family's samples to be grouped under its TYPE
// line.
std::string metrics_text(const cluster::MetricsResponse& metrics, const std::string& host) {
    struct Family {
        std::string_view type;
        std::string lines;
    };
    std::map<std::string, Family> families;
    for (const auto& gauge : metrics.gauges()) {
        auto& family = families[gauge.name()];
        family.type = gauge.labels().count("quantile") != 0 ? "summary" : "gauge";
        family.lines += prometheus_line(gauge, host);
    }
    for (const auto& counter : metrics.counters()) {
        const auto whole = family_of(counter);
        auto& family = families[whole.empty() ? counter.name() : whole];
        if (family.type.empty()) family.type = whole.empty() ? "counter" : "histogram";
        family.lines += prometheus_line(counter, host);
    }
    std::string text;
    for (const auto& [name, family] : families)
        text += fmt::format("# TYPE {} {}\n{}", prometheus_name(name), family.type, family.lines);
    return text;
}

}  // namespace drover::api
