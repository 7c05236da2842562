// SPDX-License-Identifier: Apache-2.0
#include "api/routes/metrics.h"

#include <sys/resource.h>
#include <unistd.h>

#include "api/metrics/collect.h"
#include "api/metrics/format.h"
#include "api/server/context.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::api {
namespace {

const int64_t kProcessStart = mono_now();

// Of the agent's process, under the names that they have in every program that Prometheus scrapes.
std::string process_metrics() {
    const auto stat = read_file("/proc/self/stat").value_or("");
    const auto fields = split(std::string_view(stat).substr(stat.rfind(')') + 1), ' ');
    if (fields.size() < 23) return "";
    const auto field = [&](size_t number) {
        return parse_double(fields[number - 2]).value_or(0);
    };  // of proc(5)
    std::string text;
    const auto add = [&](std::string_view name, std::string_view type, std::string_view help, auto value) {
        text += fmt::format("# HELP process_{0} {3}\n# TYPE process_{0} {1}\nprocess_{0} {2}\n", name, type,
                            value, help);
    };
    const auto ticks = static_cast<double>(::sysconf(_SC_CLK_TCK));
    add("cpu_seconds_total", "counter", "CPU time used by the agent.", (field(14) + field(15)) / ticks);
    add("threads", "gauge", "Threads of the agent.", field(20));
    add("virtual_memory_bytes", "gauge", "Address space of the agent.", field(23));
    add("resident_memory_bytes", "gauge", "Resident memory of the agent.",
        field(24) * static_cast<double>(::sysconf(_SC_PAGESIZE)));
    for (const auto& line : split(read_file("/proc/stat").value_or(""), '\n'))
        if (line.starts_with("btime "))
            add("start_time_seconds", "gauge", "Unix time at which the agent started.",
                parse_double(line.substr(6)).value_or(0) + field(22) / ticks);
    if (const auto open = list_dir("/proc/self/fd"))
        add("open_fds", "gauge", "Open file descriptors.", open->size());
    if (rlimit limit{}; ::getrlimit(RLIMIT_NOFILE, &limit) == 0)
        add("max_fds", "gauge", "Limit on file descriptors.", limit.rlim_cur);
    return text;
}

void answer_metrics(const ExchangePtr& exchange, Result<cluster::MetricsResponse> of_servers, bool text) {
    const auto& services = exchange->services;
    const bool all = !of_servers && !services.options.access_control;
    auto metrics = of_servers ? std::move(*of_servers) : cluster::MetricsResponse();
    complete_metrics(services, {all, all, {}}, metrics);
    if (!text) return exchange->reply_json(metrics_json(metrics, unix_now(), mono_now() - kProcessStart));
    Response response;
    response.content_type = "text/plain; version=0.0.4; charset=utf-8";
    response.body = metrics_text(metrics) + process_metrics();
    exchange->reply(std::move(response));
}

}  // namespace

// Not through ask(): an agent that sees no server still tells about itself.
void metrics(const ExchangePtr& exchange) {
    const auto& options = exchange->services.options;
    const bool text = exchange->request.param_or("format", "") == "prometheus";
    if (text && !options.prometheus_metrics) return exchange->fail(415, "Prometheus is not enabled");
    ports::call<cluster::MetricsResponse>(
        *options.cluster, "Cluster.Metrics", metrics_request(exchange->services, token_of(exchange->request)),
        [exchange, text](Result<cluster::MetricsResponse> result) {
            exchange->run_blocking([exchange, text, result = std::move(result)]() mutable {
                answer_metrics(exchange, std::move(result), text);
            });
        },
        exchange->cancel);
}

}  // namespace drover::api
