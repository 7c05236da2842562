// SPDX-License-Identifier: Apache-2.0
// The `usage` command.
#include "base/strings.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/csv.h"
#include "proto/cluster/accounting.pb.h"

namespace drover::cli {
namespace {

void print_usage_csv(Invocation& in, const cluster::UsageReport& report) {
    const bool by_user = in.text("by") == "user";
    in.io.data_line(fmt::format("namespace,{},start,end,gpu_hours,cpu_hours", by_user ? "user" : "job"));
    for (const auto& row : report.rows())
        in.io.data_line(fmt::format("{},{},{},{},{:.6f},{:.6f}", csv_field(row.namespace_()),
                                    csv_field(by_user ? row.user() : row.job_id()),
                                    format_rfc3339(row.start()), format_rfc3339(row.end()), row.gpu_hours(),
                                    row.cpu_hours()));
}

void print_usage_table(Invocation& in, const cluster::UsageReport& report) {
    in.io.line(fmt::format("{} from {} to {}", report.rows().empty() ? "No usage" : "Usage",
                           format_rfc3339(report.start()), format_rfc3339(report.end())));
    if (report.rows().empty()) return;
    const auto period = in.text("period");
    const char* layout = period == "hour" ? "%Y-%m-%d %H:00" : period == "day" ? "%Y-%m-%d" : "%Y-%m";
    const bool by_user = in.text("by") == "user";
    const bool is_itemized = by_user || in.text("by") == "job" || !in.text("job").empty();
    const auto subject = [&](const cluster::UsageReportRow& row) {
        if (by_user) return row.user().empty() ? "(unknown)" : row.user();
        return row.job_id().empty() ? "(older jobs)" : row.job_id();
    };
    std::vector<Row> rows = {
        {"Namespace", by_user ? "User" : "Job", "Period (UTC)", "GPU Hours", "CPU Hours"}};
    for (const auto& row : report.rows())
        rows.push_back({row.namespace_(), subject(row), format_utc(row.start(), layout),
                        fmt::format("{:.2f}", row.gpu_hours()), fmt::format("{:.2f}", row.cpu_hours())});
    for (auto& row : rows) {
        if (period.empty()) row.erase(row.begin() + 2);
        if (!is_itemized) row.erase(row.begin() + 1);
    }
    in.io.line("\n" + table(rows));
}

int show_usage_report(Invocation& in) {
    if (in.on("csv") && wants_data(in)) return usage_error(in, "-csv cannot be combined with -json or -t");
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    if (client->options().namespace_name.empty()) query.emplace_back("namespace", "*");
    for (const char* flag : {"by", "job", "period", "start", "end"})
        if (in.given(flag)) query.emplace_back(flag, in.text(flag));
    cluster::UsageReport report;
    if (const auto got = client->get_message("/v1/usage", report, query); !got)
        return fail(in, "Error retrieving usage: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(report));
    if (report.rows().empty()) warn_of_unknown_namespace(in, *client);
    (in.on("csv") ? print_usage_csv : print_usage_table)(in, report);
    return kExitOk;
}

}  // namespace

std::vector<Command> usage_commands() {
    return {
        {.name = "usage",
         .synopsis = "Reports GPU and CPU hours by namespace, job, user and period",
         .usage = "[options]",
         .description =
             "Counts allocated resources, including those of running and garbage-collected jobs. Without "
             "a namespace, reports on all that the token may read. Periods are in UTC.",
         .flags =
             {{"by", kText, "Group by \"namespace\", \"job\" or \"user\".", "namespace"},
              {"job", kText, "Report only the job with this ID."},
              {"period", kText, "Show a row per \"hour\", \"day\" or \"month\". Default: totals."},
              {"start", kText,
               "The start of the range, as YYYY-MM-DD or an RFC 3339 time. Default: 30 days before the end; "
               "24 hours or 12 months with those periods."},
              {"end", kText, "The end of the range, which is excluded. Default: now."},
              {"csv", kBool, "Print the result as CSV."},
              kJson,
              kTemplate},
         .run = show_usage_report},
    };
}

}  // namespace drover::cli
