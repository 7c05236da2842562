// SPDX-License-Identifier: Apache-2.0
#include "simulator/replay/trace_files.h"

#include <algorithm>
#include <set>

#include "base/clock.h"
#include "base/strings.h"
#include "base/unicode.h"
#include "simulator/replay/csv.h"
#include "simulator/replay/limits.h"

namespace drover::server::replay {
namespace {

bool is_name(std::string_view text) {
    return !text.empty() && text.size() <= kNameBytesMax && is_valid_utf8(text) &&
           std::ranges::none_of(text, [](unsigned char c) { return c < ' '; });
}

// Excludes the characters that have a meaning in device names and constraints.
bool is_model(std::string_view text) {
    return is_name(text) && text.find_first_of("/,|$") == std::string_view::npos;
}

// Returns a time limit that a cautious user might have chosen, or 0 for a job that is too long for any.
int64_t assumed_limit(int64_t duration_ns) {
    for (const int64_t hours : {1, 4, 12, 24, 72, 168, 336, 720})
        if (2 * hours * kHour >= 3 * duration_ns) return hours * kHour;
    return 0;
}

Result<int64_t> time_limit(const CsvRow& row, int64_t duration_ns) {
    for (const auto* column : {"limit_s", "time_limit_s"})
        if (!row.text(column).empty()) return row.duration(column, kRunSecondsMax);
    // Other unknown columns are ignored, but ignoring these would silently change the result.
    for (const auto* column : {"limit", "time_limit", "timelimit", "limit_h", "max_run_duration"})
        if (!row.text(column).empty())
            return row.invalid(column, "time limits in seconds, in a column named limit_s");
    return assumed_limit(duration_ns);
}

}  // namespace

Result<std::vector<NodeSpec>> parse_nodes(std::string_view csv) {
    std::vector<NodeSpec> nodes;
    const auto add = [&](const CsvRow& row) -> Status {
        if (std::ssize(nodes) == kNodesMax)
            return make_error(Code::InvalidArgument, "found more than {} nodes", kNodesMax);
        auto& node = nodes.emplace_back();
        DROVER_TRY(node.cpu_milli, row.integer("cpu_milli", 1, kAmountMax));
        DROVER_TRY(node.memory_mb, row.integer("memory_mib", 1, kAmountMax));
        DROVER_TRY(node.gpus, row.integer("gpu", 0, kNodeGpusMax));
        if (node.gpus > 0 && !row.text("model").empty()) node.model = row.text("model");
        if (!is_model(node.model)) return row.invalid("model", "a GPU model in UTF-8, such as V100");
        return {};
    };
    DROVER_CHECK(read_csv(csv, {{"cpu_milli", "memory_mib", "gpu", "model"}, {}}, add));
    return nodes;
}

Result<std::vector<TaskSpec>> parse_tasks(std::string_view csv) {
    std::vector<TaskSpec> tasks;
    const auto add = [&](const CsvRow& row) -> Status {
        auto& task = tasks.emplace_back();
        DROVER_TRY(task.cpu_milli, row.integer("cpu_milli", 0, kAmountMax));
        DROVER_TRY(task.memory_mb, row.integer("memory_mib", 0, kAmountMax));
        DROVER_TRY(task.gpus, row.integer("num_gpu", 0, kNodeGpusMax));
        if (task.gpus == 0 && row.text("gpu_milli").empty()) return {};
        DROVER_TRY(task.gpu_milli, row.integer("gpu_milli", task.gpus > 0 ? 1 : 0, kWholeGpu));
        if (row.text("gpu_spec").empty()) return {};
        for (const auto& name : split(row.text("gpu_spec"), '|'))
            if (!is_model(task.models.emplace_back(trim(name))))
                return row.invalid("gpu_spec", "GPU models in UTF-8, such as T4|V100");
        return {};
    };
    DROVER_CHECK(read_csv(csv, {{"cpu_milli", "memory_mib", "num_gpu", "gpu_milli"}, {"gpu_spec"}}, add));
    return tasks;
}

Result<std::vector<JobRecord>> parse_jobs(std::string_view csv) {
    std::vector<JobRecord> jobs;
    std::set<std::string> teams;
    const auto add = [&](const CsvRow& row) -> Status {
        auto& job = jobs.emplace_back();
        job.team = row.text("team");
        if (!is_name(job.team))
            return row.invalid(
                "team", fmt::format("a name of up to {} bytes, on one line and in UTF-8", kNameBytesMax));
        teams.insert(job.team);
        if (teams.size() > kTeamsMax) return row.invalid("team", fmt::format("at most {} teams", kTeamsMax));
        DROVER_TRY(job.submitted_ns, row.duration("submitted_s", kSubmitSecondsMax));
        DROVER_TRY(job.duration_ns, row.duration("duration_s", kRunSecondsMax));
        DROVER_TRY(job.gpus, row.integer("gpus", 0, kJobGpusMax));
        DROVER_TRY(job.limit_ns, time_limit(row, job.duration_ns));
        return {};
    };
    const CsvColumns columns{{"team", "submitted_s", "duration_s", "gpus"}, {"limit_s", "time_limit_s"}};
    DROVER_CHECK(read_csv(csv, columns, add));
    return jobs;
}

}  // namespace drover::server::replay
