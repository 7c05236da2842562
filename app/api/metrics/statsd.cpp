// SPDX-License-Identifier: Apache-2.0
#include "api/metrics/statsd.h"

#include <cmath>
#include <set>

namespace drover::api {
namespace {

// Nomad's order of labels, which plain statsd names depend on. Other labels follow by name, and `host` is
// last.
constexpr std::string_view kLabelOrder[] = {"job",         "task_group",
                                            "alloc_id",    "task",
                                            "namespace",   "parent_id",
                                            "dispatch_id", "periodic_id",
                                            "node_id",     "datacenter",
                                            "node_class",  "node_pool",
                                            "node_status", "node_scheduling_eligibility"};

std::vector<std::pair<std::string_view, std::string_view>> ordered_labels(const Metric& metric) {
    std::vector<std::pair<std::string_view, std::string_view>> labels;
    for (const auto& [name, value] : metric.labels()) labels.emplace_back(name, value);
    std::ranges::sort(labels, {}, [](const auto& label) {
        return std::tuple(std::ranges::find(kLabelOrder, label.first), label.first == "host", label.first);
    });
    return labels;
}

// Replaces the protocol's delimiters, so that a job's name or metadata cannot forge other metrics.
std::string statsd_safe(std::string_view text, std::string_view delimiters = ":|,#@") {
    std::string safe(text.empty() ? "none" : text);
    for (char& c : safe)
        if (static_cast<unsigned char>(c) <= ' ' || delimiters.find(c) != std::string_view::npos) c = '_';
    return safe;
}

// Formats a number without an exponent, which some servers reject.
std::string statsd_number(double value) {
    auto text = fmt::format("{:.6f}", value);
    while (text.back() == '0') text.pop_back();
    if (text.back() == '.') text.pop_back();
    return text;
}

// The server reports an evaluation's timers twice: in total, and by job.
bool is_job_timer(const Metric& counter) {
    return counter.has_distribution() && counter.labels().count("triggered_by") != 0;
}

}  // namespace

StatsdEncoder::StatsdEncoder(Dialect dialect, const std::vector<std::string>& tags) : dialect_(dialect) {
    for (const auto& tag : tags) tags_ += (tags_.empty() ? "|#" : ",") + statsd_safe(tag, "|");
}

void StatsdEncoder::Series::append(std::string& lines, double value, std::string_view type) const {
    lines += fmt::format("{}:{}|{}{}\n", name, statsd_number(value), type, tags);
}

StatsdEncoder::Series StatsdEncoder::series_of(std::string_view name, const Metric& metric) const {
    Series series{fmt::format("nomad.{}", name), tags_};
    for (const auto& [label, value] : ordered_labels(metric)) {
        if (dialect_ == Dialect::Plain)
            series.name += "." + statsd_safe(value);
        else
            series.tags +=
                fmt::format("{}{}:{}", series.tags.empty() ? "|#" : ",", label, statsd_safe(value));
    }
    return series;
}

std::string StatsdEncoder::encode(const cluster::MetricsResponse& metrics) {
    std::string lines;
    for (const auto& gauge : metrics.gauges()) {
        if (!std::isfinite(gauge.value()) || gauge.labels().count("quantile") != 0) continue;
        const auto series = series_of(gauge.name(), gauge);
        // Plain statsd reads a signed value as a change to the gauge.
        if (gauge.value() < 0 && dialect_ == Dialect::Plain) series.append(lines, 0, "g");
        series.append(lines, gauge.value(), "g");
    }
    std::set<std::string_view> split_by_job;
    for (const auto& counter : metrics.counters())
        if (is_job_timer(counter)) split_by_job.insert(counter.name());
    auto previous = std::exchange(counts_, {});
    for (const auto& counter : metrics.counters()) {
        const auto family = counter_family(counter);
        if (family != counter.name() && !counter.has_distribution()) continue;
        std::string key = counter.name();  // not the encoded name, which different counters may share
        for (const auto& [label, value] : ordered_labels(counter))
            key += fmt::format(" {}={:?}", label, value);
        counts_[key] = counter.value();
        const double before = previous[key];
        const double added =
            counter.value() < before ? counter.value() : counter.value() - before;  // after a reset
        if (added == 0) continue;
        // Plain statsd gets the total, because labels would become part of the name.
        if (split_by_job.contains(counter.name()) && is_job_timer(counter) != (dialect_ == Dialect::Tagged))
            continue;
        const auto series = series_of(family, counter);
        if (!counter.has_distribution()) {
            series.append(lines, added, "c");
            continue;
        }
        const auto& recent = counter.distribution().recent();
        const double kept = std::min<double>(added, recent.size());
        const auto type = kept < added ? "ms|@" + statsd_number(kept / added) : "ms";
        for (int i = recent.size() - static_cast<int>(kept); i < recent.size(); ++i)
            series.append(lines, recent[i], type);
    }
    return lines;
}

}  // namespace drover::api
