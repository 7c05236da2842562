// SPDX-License-Identifier: Apache-2.0
#include "cli/tools/replay_report.h"

#include "base/clock.h"
#include "base/json.h"
#include "cli/output/format.h"
#include "cli/tools/svg_chart.h"

namespace drover::cli {
namespace {

namespace replay = server::replay;

constexpr size_t kPlotIntervals = 400;

double as_ratio(int64_t part, int64_t whole) {
    return static_cast<double>(part) / static_cast<double>(whole);
}

LineChart fill_chart(const replay::FillResult& result) {
    LineChart::Series allocated{"Allocated", {{0, 0}}}, bound{"Upper bound", {{0, 0}}};
    for (size_t i = 0; i <= kPlotIntervals; ++i) {
        const auto& step = result.steps[i * (result.steps.size() - 1) / kPlotIntervals];
        allocated.points.push_back({step.requested_percent, step.allocated_percent});
        bound.points.push_back({step.requested_percent, std::min(100.0, step.requested_percent)});
    }
    return {"GPU capacity allocated (%)", "GPU capacity requested (%)", {allocated, bound}};
}

std::vector<LineChart> history_charts(const replay::HistoryResult& result, int64_t gpus) {
    const int64_t interval = result.length_ns / static_cast<int64_t>(kPlotIntervals) + 1;
    const bool in_days = result.length_ns > 96 * kHour;
    std::vector<LineChart::Point> zeros;
    for (int64_t time = 0; time <= result.length_ns; time += interval)
        zeros.push_back({as_ratio(time, in_days ? 24 * kHour : kHour), 0});
    LineChart::Series used{"Allocated", zeros}, queued{"Waiting", zeros}, single{"Single node", zeros},
        gangs{"Gangs", zeros};
    const auto value_at = [&](LineChart::Series& series, int64_t time) -> double& {
        return series.points[static_cast<size_t>(time / interval)].y;
    };
    // Adds `amount`, held from `from` to `to`, to the mean of each interval.
    const auto add = [&](LineChart::Series& series, int64_t from, int64_t to, double amount) {
        for (int64_t time = from - from % interval; time < to; time += interval)
            value_at(series, time) +=
                amount * as_ratio(std::min(to, time + interval) - std::max(from, time), interval);
    };
    for (const auto& run : result.runs) {
        add(used, run.started_ns, run.ended_ns, 100 * run.gpus / static_cast<double>(gpus));
        add(queued, run.submitted_ns, run.started_ns, 1);
        double& longest = value_at(run.gang ? gangs : single, run.submitted_ns);
        longest = std::max(longest, run.wait_hours());
    }
    const auto x_label = fmt::format("{} since the first submission", in_days ? "Days" : "Hours");
    return {{"GPUs allocated (%)", x_label, {used}},
            {"Jobs waiting", x_label, {queued}},
            {"Longest wait, by time of submission (hours)", x_label, {single, gangs}}};
}

nlohmann::json waits_json(const replay::WaitStats& waits) {
    return {{"Mean", waits.mean}, {"P95", waits.p95}, {"Max", waits.max}};
}

Row waits_row(const std::string& name, const replay::WaitStats& waits) {
    Row row = {name, std::to_string(waits.jobs)};
    for (const double hours : {waits.mean, waits.p95, waits.max})
        row.push_back(waits.jobs == 0 ? "-" : fmt::format("{:.2f}", hours));
    return row;
}

}  // namespace

ReplayReport replay_report(const replay::Setup& setup, const replay::FillResult& result) {
    const auto& last = result.steps.back();
    const nlohmann::json data = {{"Nodes", setup.nodes.size()},
                                 {"GPUs", setup.gpus()},
                                 {"Tasks", result.steps.size()},
                                 {"TasksPlaced", result.placed},
                                 {"GPURequestedPercent", last.requested_percent},
                                 {"GPUAllocatedPercent", last.allocated_percent}};
    const KeyValues totals = {{"Nodes", std::to_string(setup.nodes.size())},
                              {"GPUs", std::to_string(setup.gpus())},
                              {"Tasks Placed", fmt::format("{} of {}", result.placed, result.steps.size())},
                              {"GPUs Requested", fmt::format("{:.1f}%", last.requested_percent)},
                              {"GPUs Allocated", fmt::format("{:.1f}%", last.allocated_percent)}};
    return {key_values(totals), dump_json_or_throw(data, {.indent = 4}), charts_svg({fill_chart(result)})};
}

ReplayReport replay_report(const replay::Setup& setup, const replay::HistoryResult& result) {
    const size_t jobs = result.all.jobs + result.never_started;
    const double hours = as_ratio(result.length_ns, kHour);
    nlohmann::json data = {
        {"Nodes", setup.nodes.size()},          {"GPUs", setup.gpus()},         {"Jobs", jobs},
        {"NeverStarted", result.never_started}, {"TimedOut", result.timed_out}, {"SimulatedHours", hours}};
    data["Preemptions"] = result.preemptions;
    data["LostGPUHours"] = result.lost_gpu_hours;
    data["WaitHours"] = {{"All", waits_json(result.all)}, {"Gangs", waits_json(result.gangs)}};
    std::vector<Row> rows = {{"Jobs", "Started", "Mean Wait (h)", "P95 (h)", "Max (h)"},
                             waits_row("All", result.all),
                             waits_row("Gangs", result.gangs)};
    for (const auto& [team, waits] : result.teams) {
        data["WaitHours"]["Teams"][team] = waits_json(waits);
        rows.push_back(waits_row("Team " + team, waits));
    }
    const KeyValues totals = {{"Nodes", std::to_string(setup.nodes.size())},
                              {"GPUs", std::to_string(setup.gpus())},
                              {"Jobs", std::to_string(jobs)},
                              {"Never Started", std::to_string(result.never_started)},
                              {"Timed Out", std::to_string(result.timed_out)},
                              {"Preemptions", std::to_string(result.preemptions)},
                              {"Lost GPU Hours", fmt::format("{:.1f}", result.lost_gpu_hours)},
                              {"Simulated Hours", fmt::format("{:.1f}", hours)}};
    std::string text = key_values(totals) + "\n\n" + table(rows);
    std::vector<Row> guarantees = {{"Wait Within Guarantee", "Total (h)", "Longest (h)"}};
    for (const auto& [team, wait] : result.guarantees) {
        data["GuaranteeWaitHours"][team] = {{"Total", wait.total}, {"Longest", wait.longest}};
        guarantees.push_back(
            {"Team " + team, fmt::format("{:.2f}", wait.total), fmt::format("{:.2f}", wait.longest)});
    }
    if (!result.guarantees.empty()) text += "\n\n" + table(guarantees);
    return {text, dump_json_or_throw(data, {.indent = 4}), charts_svg(history_charts(result, setup.gpus()))};
}

}  // namespace drover::cli
