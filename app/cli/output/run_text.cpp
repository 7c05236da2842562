// SPDX-License-Identifier: Apache-2.0
#include "cli/output/run_text.h"

#include <fmt/format.h>

#include <set>

#include "base/clock.h"
#include "base/number_list.h"
#include "cli/output/csv.h"
#include "cli/output/format.h"
#include "cli/output/terminal_table.h"

namespace drover::cli {
namespace {

std::string devices_cell(const model::Run& run) {
    std::set<std::string> parts;
    for (const auto& [type, count] : run.devices()) parts.insert(fmt::format("{}:{:g}", type, count));
    return parts.empty() ? "-" : fmt::to_string(fmt::join(parts, ","));
}

template <class Message>
std::string exit_code_cell(const Message& of) {
    return of.has_exit_code() ? std::to_string(of.exit_code()) : "-";
}

std::string elapsed_cell(int64_t start_ns, int64_t finish_ns) {
    return start_ns == 0 || finish_ns < start_ns
               ? "-"
               : format_duration((finish_ns - start_ns) / kSecond * kSecond);
}

int64_t index_count(const model::Run& run) {
    int64_t count = 0;
    for (const auto& [status, indexes] : run.counts()) count += indexes;
    return count;
}

std::vector<model::RunIndex> joined_ranges(const model::Run& run) {
    std::vector<model::RunIndex> ranges;
    for (const auto& range : run.indexes()) {
        auto* last = ranges.empty() ? nullptr : &ranges.back();
        if (!last || last->group() != range.group() || last->last() + 1 != range.first() ||
            last->status() != range.status() || last->attempts() != range.attempts() ||
            exit_code_cell(*last) != exit_code_cell(range)) {
            ranges.push_back(range);
            continue;
        }
        last->set_last(range.last());
        last->clear_alloc_id();
        last->clear_node_name();
        last->clear_start_time();
    }
    return ranges;
}

}  // namespace

std::string indexes_table(const model::Run& run, bool verbose) {
    constexpr size_t kRowsMax = 40;
    std::vector<model::RunIndex> ranges(run.indexes().begin(), run.indexes().end());
    if (!verbose && ranges.size() > kRowsMax) ranges = joined_ranges(run);
    const size_t omitted = verbose || ranges.size() <= kRowsMax ? 0 : ranges.size() - kRowsMax;
    ranges.resize(ranges.size() - omitted);
    std::vector<Row> rows = {
        {"Index", "Task Group", "Status", "Exit Code", "Attempts", "Alloc ID", "Node", "Run Time"}};
    const auto or_dash = [](const std::string& text) { return text.empty() ? "-" : text; };
    for (const auto& range : ranges)
        rows.push_back({range.first() == range.last() ? std::to_string(range.first())
                                                      : fmt::format("{}-{}", range.first(), range.last()),
                        range.group(), range.status(), exit_code_cell(range),
                        std::to_string(range.attempts()),
                        or_dash(limit_id(range.alloc_id(), verbose ? kFullId : kShortId)),
                        or_dash(range.node_name()), elapsed_cell(range.start_time(), range.finish_time())});
    if (const auto values = parse_number_list(run.array_values())) {
        rows[0].emplace_back("Value");
        const auto at = [&](int64_t index) {
            return values->begin() + std::clamp<int64_t>(index, 0, std::ssize(*values));
        };
        for (size_t row = 0; row < ranges.size(); ++row)
            rows[row + 1].push_back(
                format_number_list({at(ranges[row].first()), at(ranges[row].last() + 1)}));
    }
    return table(rows) + (omitted > 0 ? fmt::format("\n{} more rows; -verbose shows all", omitted) : "");
}

std::string gpu_usage_table(const model::Run& run) {
    std::vector<Row> rows = {{"GPU", "Mean Utilization", "Peak Memory"}};
    for (const auto& gpu : run.usage().gpus())
        rows.push_back({gpu.id(), gpu.samples() > 0 ? fmt::format("{:.0f}%", gpu.mean_utilization()) : "-",
                        fmt::format("{} MiB", gpu.peak_memory_mb())});
    return table(rows);
}

std::string runs_table(const std::vector<model::Run>& runs, bool with_namespace, int64_t now_ns,
                       std::optional<size_t> terminal_width, const std::vector<std::string>& notes) {
    std::vector<Row> rows = {{"ID", "Namespace", "Submitter", "Status", "Exit Code", "Indexes", "GPUs",
                              "Run Time", "Submitted", "Number"}};
    for (const auto& run : runs)
        rows.push_back({run.job_id(), run.namespace_(), run.submitter().empty() ? "-" : run.submitter(),
                        run.status(), exit_code_cell(run), std::to_string(index_count(run)),
                        fmt::format("{:g}", run.gpus()),
                        elapsed_cell(run.start_time(), run.ended() ? run.finish_time() : now_ns),
                        relative_time(run.submit_time(), now_ns),
                        run.number() == 0 ? "-" : std::to_string(run.number())});
    if (std::ranges::any_of(runs, [](const model::Run& run) { return !run.devices().empty(); })) {
        rows[0].emplace_back("Other Devices");
        for (size_t at = 0; at < runs.size(); ++at) rows[at + 1].push_back(devices_cell(runs[at]));
    }
    if (!with_namespace)
        for (auto& row : rows) row.erase(row.begin() + 1);
    if (!terminal_width) return table(rows);
    return terminal_table(std::move(rows), *terminal_width,
                          {"Other Devices", "Indexes", "GPUs", "Exit Code", "Submitter", "Run Time"}, notes);
}

std::vector<std::string> runs_csv(const std::vector<model::Run>& runs) {
    std::vector<std::string> lines = {
        "job,team,submitter,status,exit_code,submitted_s,duration_s,gpus,limit_s,priority,count"};
    for (const auto& run : runs) {
        const int64_t count = run.gang() ? 1 : std::max<int64_t>(1, index_count(run));
        const bool ran = run.ended() && run.start_time() != 0;
        lines.push_back(fmt::format("{},{},{},{},{},{},{},{:g},{},{},{}", csv_field(run.job_id()),
                                    csv_field(run.namespace_()), csv_field(run.submitter()),
                                    csv_field(run.status()), run.has_exit_code() ? exit_code_cell(run) : "",
                                    run.submit_time() / kSecond,
                                    ran ? std::to_string((run.mean_run_time() + kSecond - 1) / kSecond) : "",
                                    run.gpus() / static_cast<double>(count),
                                    (run.time_limit() + kSecond - 1) / kSecond, run.priority(), count));
    }
    return lines;
}

}  // namespace drover::cli
