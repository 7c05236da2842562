// SPDX-License-Identifier: Apache-2.0
#include "api/metrics/format.h"

#include <cmath>

#include "api/metrics/collect.h"
#include "api/metrics/help.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/json/json.h"

namespace drover::api {
namespace {

ports::MetricLabels labels_of(const Metric& metric) {
    return {metric.labels().begin(), metric.labels().end()};
}

std::string statistics_json(double count, const cluster::MetricsResponse::Distribution& of,
                            int64_t uptime_ns) {
    const double mean = count > 0 ? of.sum() / count : 0;
    const double variance = count > 1 ? (of.sum_of_squares() - of.sum() * mean) / (count - 1) : 0;
    const double rate = of.sum() * kSecond / static_cast<double>(std::max(uptime_ns, kSecond));
    return fmt::format(R"("Count":{:.0f},"Sum":{},"Mean":{},"Min":{},"Max":{},"Stddev":{},"Rate":{})", count,
                       of.sum(), mean, of.min(), of.max(), std::sqrt(std::max(variance, 0.0)), rate);
}

// Describes a counter as a series of increments by one.
cluster::MetricsResponse::Distribution increments_of(double count) {
    cluster::MetricsResponse::Distribution increments;
    increments.set_min(std::min(count, 1.0));
    increments.set_max(increments.min());
    increments.set_sum(count);
    increments.set_sum_of_squares(count);
    return increments;
}

void append_metric(std::string& list, std::string_view name, const ports::MetricLabels& labels,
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

std::string prometheus_line(const Metric& metric) {
    std::string labels;
    for (const auto& [label, value] : labels_of(metric)) {
        const auto escaped =
            replace_all(replace_all(replace_all(valid_utf8(value), "\\", "\\\\"), "\"", "\\\""), "\n", "\\n");
        labels += fmt::format("{}{}=\"{}\"", labels.empty() ? "" : ",", label, escaped);
    }
    const auto value = std::isfinite(metric.value()) ? fmt::format("{}", metric.value()) : "NaN";
    return fmt::format("{}{} {}\n", prometheus_name(metric.name()), labels.empty() ? "" : "{" + labels + "}",
                       value);
}

}  // namespace

std::string metrics_json(const cluster::MetricsResponse& metrics, int64_t unix_ns, int64_t uptime_ns) {
    std::string gauges, counters, samples;
    for (const auto& gauge : metrics.gauges())
        if (std::isfinite(gauge.value()) && gauge.labels().count("quantile") == 0)
            append_metric(gauges, gauge.name(), labels_of(gauge), fmt::format("\"Value\":{}", gauge.value()));
    for (const auto& counter : metrics.counters()) {
        const double count = counter.value();
        if (const auto family = counter_family(counter); family == counter.name())
            append_metric(counters, family, labels_of(counter),
                          statistics_json(count, increments_of(count), uptime_ns));
        else if (counter.has_distribution())
            append_metric(samples, family, labels_of(counter),
                          statistics_json(count, counter.distribution(), uptime_ns));
    }
    return fmt::format(
        "{{\"Counters\":[{}],\"Gauges\":[{}],\"Points\":[],\"PrecisionGauges\":[],\"Samples\":[{}],"
        "\"Timestamp\":\"{}\"}}",
        counters, gauges, samples, format_utc(unix_ns, "%Y-%m-%d %H:%M:%S +0000 UTC"));
}

// Formats the metrics as Prometheus text, which requires each family's samples to be grouped under its TYPE
// line.
std::string metrics_text(const cluster::MetricsResponse& metrics) {
    struct Family {
        std::string_view type;
        std::string lines;
    };
    std::map<std::string, Family> families;
    for (const auto& gauge : metrics.gauges()) {
        auto& family = families[gauge.name()];
        family.type = gauge.labels().count("quantile") != 0 ? "summary" : "gauge";
        family.lines += prometheus_line(gauge);
    }
    for (const auto& counter : metrics.counters()) {
        const auto whole = counter_family(counter);
        auto& family = families[std::string(whole)];
        if (family.type.empty()) family.type = whole == counter.name() ? "counter" : "histogram";
        family.lines += prometheus_line(counter);
    }
    std::string text;
    for (const auto& [name, family] : families)
        text += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n{3}", prometheus_name(name), metric_help(name),
                            family.type, family.lines);
    return text;
}

}  // namespace drover::api
