// SPDX-License-Identifier: Apache-2.0
// Parses job histories: drover's own columns, and the output of Slurm's `sacct -P`.
#include <algorithm>
#include <cmath>
#include <set>

#include "base/clock.h"
#include "base/strings.h"
#include "simulator/replay/csv.h"
#include "simulator/replay/limits.h"
#include "simulator/replay/trace_files.h"

namespace drover::server::replay {
namespace {

constexpr std::string_view kSacctCommand =
    "sacct -a -X -P -o JobID,Account,Submit,Elapsed,Timelimit,AllocTRES,State";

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
            return row.invalid(column, "time limits in seconds or as HH:MM:SS, in a column named limit_s");
    return assumed_limit(duration_ns);
}

Result<int64_t> slurm_time_limit(const CsvRow& row, int64_t duration_ns) {
    const auto* column = row.text("timelimit").empty() ? "timelimitraw" : "timelimit";
    const auto text = to_lower(row.text(column));
    if (text == "unlimited") return 0;
    if (text.empty() || text == "partition_limit" || text == "invalid") return assumed_limit(duration_ns);
    if (text.find(':') != std::string::npos) return row.duration(column, kRunSecondsMax);
    DROVER_TRY(const int64_t minutes, row.integer(column, 0, kRunSecondsMax / 60));
    return minutes * kMinute;
}

// Reads a list such as "cpu=8,gres/gpu:a100=2,gres/gpu=2". The untyped count is the total, if there is one.
Result<int64_t> slurm_gpus(const CsvRow& row) {
    int64_t typed = 0;
    for (const auto& item : split(row.text("alloctres"), ',')) {
        const bool total = item.starts_with("gres/gpu=");
        if (!total && !item.starts_with("gres/gpu:")) continue;
        const auto count = parse_int(item.substr(item.find('=') + 1));
        if (!count || *count < 0 || *count > kJobGpusMax - (total ? 0 : typed))
            return row.invalid("alloctres", fmt::format("gres/gpu=COUNT, with at most {} GPUs", kJobGpusMax));
        if (total) return *count;
        typed += *count;
    }
    return typed;
}

class JobTraceReader {
 public:
    Status add_own_row(const CsvRow& row) {
        JobRecord job;
        DROVER_TRY(job.team, team(row, "team"));
        DROVER_TRY(job.submitted_ns, row.time("submitted_s", kSubmitSecondsMax));
        DROVER_TRY(const double gpus, row.number("gpus", 0, kJobGpusMax));
        if (gpus == 0 || row.text("duration_s").empty()) return skip();
        job.gpus = static_cast<int64_t>(std::ceil(gpus));
        job.gpu_milli = std::max<int64_t>(1, std::llround(gpus / std::ceil(gpus) * kWholeGpu));
        DROVER_TRY(job.duration_ns, row.duration("duration_s", kRunSecondsMax));
        DROVER_TRY(job.limit_ns, time_limit(row, job.duration_ns));
        if (!row.text("priority").empty()) {
            DROVER_TRY(job.priority, row.integer("priority", 1, kPriorityMax));
        }
        int64_t count = 1;
        if (!row.text("count").empty()) {
            DROVER_TRY(count, row.integer("count", 0, kRowsMax));
        }
        if (count == 0) return skip();
        if (trace_.jobs.size() + static_cast<size_t>(count) > kRowsMax)
            return row.invalid("count", fmt::format("at most {} jobs in the file", kRowsMax));
        trace_.jobs.insert(trace_.jobs.end(), static_cast<size_t>(count), job);
        return {};
    }

    // Slurm's priorities are ignored, because they already include age and fair share.
    Status add_slurm_row(const CsvRow& row) {
        if (row.text("jobid").find('.') != std::string_view::npos) return {};  // a step of a job
        JobRecord job;
        DROVER_TRY(job.gpus, slurm_gpus(row));
        const auto state = row.text("state");
        if (job.gpus == 0 || state == "PENDING" || state == "RUNNING" || state == "SUSPENDED") return skip();
        DROVER_TRY(job.team, team(row, "account"));
        DROVER_TRY(job.submitted_ns, row.time("submit", kSubmitSecondsMax));
        DROVER_TRY(job.duration_ns, row.duration("elapsed", kRunSecondsMax));
        DROVER_TRY(job.limit_ns, slurm_time_limit(row, job.duration_ns));
        trace_.jobs.push_back(std::move(job));
        return {};
    }

    Result<JobTrace> finish() {
        if (trace_.jobs.empty())
            return Error(Code::InvalidArgument, "found no finished job with GPUs, expected at least one");
        // Spreadsheets count days from 1900. These are the years 2000 to 2099.
        const auto like_days = [](int64_t ns) { return ns >= 36'526 * kSecond && ns < 73'051 * kSecond; };
        const auto has_fraction = [](int64_t ns) { return ns % kSecond != 0; };
        if (std::ranges::all_of(trace_.jobs, like_days, &JobRecord::submitted_ns) &&
            std::ranges::any_of(trace_.jobs, has_fraction, &JobRecord::submitted_ns))
            return Error(Code::InvalidArgument,
                         "the submission times look like a spreadsheet's day numbers: format them as "
                         "YYYY-MM-DD HH:MM:SS or, if they are seconds, round them");
        return std::move(trace_);
    }

 private:
    Status skip() {
        ++trace_.skipped;
        return {};
    }

    Result<std::string> team(const CsvRow& row, std::string_view column) {
        const auto name = row.text(column);
        if (!is_trace_name(name))
            return row.invalid(
                column, fmt::format("a name of up to {} bytes, on one line and in UTF-8", kNameBytesMax));
        teams_.emplace(name);
        if (teams_.size() > kTeamsMax) return row.invalid(column, fmt::format("at most {} teams", kTeamsMax));
        return std::string(name);
    }

    JobTrace trace_;
    std::set<std::string> teams_;
};

}  // namespace

Result<JobTrace> parse_jobs(std::string_view csv) {
    const CsvColumns own{{"team", "submitted_s", "duration_s", "gpus"},
                         {"limit_s", "time_limit_s", "priority", "count"}};
    const CsvColumns slurm{{"jobid", "account", "submit", "elapsed", "alloctres"},
                           {"timelimit", "timelimitraw", "state"}};
    JobTraceReader reader;
    if (has_csv_header(csv, {"submitted_s"}) ||
        (!has_csv_header(csv, {"jobid"}) && !has_csv_header(csv, {"alloctres"}))) {
        DROVER_CHECK(read_csv(csv, own, [&](const CsvRow& row) { return reader.add_own_row(row); }));
        return reader.finish();
    }
    const auto read = read_csv(csv, slurm, [&](const CsvRow& row) { return reader.add_slurm_row(row); });
    if (read) return reader.finish();
    if (has_csv_header(csv, slurm.required)) return read.error();
    return make_error(Code::InvalidArgument, "{}: export Slurm's jobs with `{}`", read.error().message(),
                      kSacctCommand);
}

}  // namespace drover::server::replay
