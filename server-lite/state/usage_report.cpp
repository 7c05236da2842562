// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/usage_report.h"

#include "base/clock.h"
#include "server-lite/state/accounting.h"
#include "server-lite/state/usage_series.h"

namespace drover::server {
namespace {

struct ReportRange {
    const UsagePeriod* period;
    int64_t first, last;  // period numbers, inclusive
    int64_t now;
    bool totals;

    int64_t start_ns(int64_t number) const { return std::min(now, period->start_of(number)) * kSecond; }
};

// Returns the start of the 24 hours, 30 days or 12 months that end at `end`.
int64_t default_report_start(const UsagePeriod& period, int64_t end) {
    const int64_t count = &period == &kUsageHours ? 24 : &period == &kUsageDays ? 30 : 12;
    return period.start_of(period.number_at(end - 1) - count + 1);
}

Result<ReportRange> report_range(const cluster::UsageReportRequest& request, int64_t now) {
    const bool totals = request.period().empty();
    const auto named =
        std::ranges::find(kUsagePeriods, std::string_view(request.period()), &UsagePeriod::name);
    if (!totals && named == kUsagePeriods.end())
        return make_error(Code::InvalidArgument, "invalid period {:?}: expected hour, day or month",
                          request.period());
    const auto* period = totals ? &kUsageDays : *named;
    const int64_t end = request.has_end() ? std::min(request.end() / kSecond, now + 1) : now + 1;
    const int64_t start =
        request.has_start() ? request.start() / kSecond : default_report_start(*period, end);
    if (start >= end)
        return make_error(Code::InvalidArgument, "start {} must be before {}",
                          format_rfc3339(start * kSecond),
                          end > now ? "the current time" : "end " + format_rfc3339(end * kSecond));
    const auto retained_since = [&] { return period->start_of(period->oldest_at(now)); };
    if (totals)  // use the finest resolution that reaches back far enough
        for (const auto* candidate : kUsagePeriods) {
            period = candidate;
            if (start >= retained_since()) break;
        }
    if (start < retained_since())
        return make_error(
            Code::InvalidArgument,
            "start {0} is too early: usage per {1} is kept for {2} {1}s; start at {3} or later{4}",
            format_rfc3339(start * kSecond), period->name, period->retained,
            format_rfc3339(retained_since() * kSecond),
            period == &kUsageMonths ? "" : ", or use a longer period");
    return ReportRange{period, period->number_at(start), period->number_at(end - 1), now, totals};
}

// GPU and CPU usage by period number, in the units of UsageSeries.
using PeriodUsage = std::map<int64_t, std::pair<int64_t, int64_t>>;

PeriodUsage usage_in_range(cmd::UsageAccount account, const ReportRange& range) {
    rewind_account(account, range.now);
    settle_account(account, range.now);
    const auto& series = (account.*range.period->series)();
    PeriodUsage out;
    for (int at = 0; at < std::min(series.gpu_size(), series.cpu_size()); ++at)
        if (const int64_t number = series.first() + at; number >= range.first && number <= range.last)
            out[number] = {series.gpu(at), series.cpu(at)};
    return out;
}

void add_report_rows(const cmd::UsageAccount& account, const PeriodUsage& usage, const ReportRange& range,
                     cluster::UsageReport& out) {
    const auto hours = [](int64_t amount) {
        return static_cast<double>(std::max<int64_t>(0, amount)) / (kMilliPerUnit * kUsageHours.seconds);
    };
    cluster::UsageReportRow* row = nullptr;
    for (const auto& [number, amounts] : usage) {
        if (amounts.first <= 0 && amounts.second <= 0) continue;
        if (!row || !range.totals) {
            row = out.add_rows();
            row->set_namespace_(account.namespace_());
            row->set_job_id(account.job_id());
            row->set_user(account.user());
            row->set_start(range.totals ? out.start() : range.start_ns(number));
            row->set_end(range.totals ? out.end() : range.start_ns(number + 1));
        }
        row->set_gpu_hours(row->gpu_hours() + hours(amounts.first));
        row->set_cpu_hours(row->cpu_hours() + hours(amounts.second));
    }
}

// Subtracts as much of `amount` as `from` has, and returns the remainder.
int64_t deduct_usage(int64_t& from, int64_t amount) {
    const int64_t taken = std::min(from, amount);
    from -= taken;
    return amount - taken;
}

// Adds rows for each account that has a value in `subject`, its job or its user, and then for the part of the
// namespace's total that none of them has.
void add_itemized_rows(const State& state, const cmd::UsageAccount& total,
                       const std::string& (cmd::UsageAccount::*subject)() const, const ReportRange& range,
                       cluster::UsageReport& out) {
    auto rest = usage_in_range(total, range);
    // After rewind_account(), an account and the total can have the same usage in different periods.
    int64_t gpu_elsewhere = 0, cpu_elsewhere = 0;
    const auto add = [&](std::string_view, const RowPtr<UsageAccounts>& account) {
        if (((*account).*subject)().empty()) return true;
        const auto usage = usage_in_range(*account, range);
        add_report_rows(*account, usage, range, out);
        for (const auto& [number, amounts] : usage) {
            auto& [gpu, cpu] = rest[number];
            gpu_elsewhere += deduct_usage(gpu, amounts.first);
            cpu_elsewhere += deduct_usage(cpu, amounts.second);
        }
        return out.rows_size() <= kUsageReportRowsMax;
    };
    state.usage_accounts.scan_prefix(UsageAccounts::key(total), add);
    for (auto period = rest.rbegin(); period != rest.rend(); ++period) {
        gpu_elsewhere = deduct_usage(period->second.first, gpu_elsewhere);
        cpu_elsewhere = deduct_usage(period->second.second, cpu_elsewhere);
    }
    add_report_rows(total, rest, range, out);
}

}  // namespace

Status report_usage(const State& state, const cluster::UsageReportRequest& request, int64_t now_ns,
                    const std::function<bool(std::string_view)>& includes, cluster::UsageReport& out) {
    if (request.by_user() && !request.job_id().empty())
        return Error(Code::InvalidArgument,
                     "a report by user covers all jobs: remove the job, or group by job");
    DROVER_TRY(auto range, report_range(request, now_ns / kSecond));
    out.set_start(range.start_ns(range.first));
    out.set_end(range.start_ns(range.last + 1));
    for (const auto& total : state.usage_accounts.in(UsageAccounts::ByActivity, UsageAccounts::kTotals)) {
        if (!includes(total->namespace_())) continue;
        range.now = now_ns / kSecond;
        // This server's clock may be a little behind.
        if (!is_far_ahead(*total, range.now)) range.now = std::max(range.now, total->settled_at());
        if (request.by_user())
            add_itemized_rows(state, *total, &cmd::UsageAccount::user, range, out);
        else if (request.by_job() && request.job_id().empty())
            add_itemized_rows(state, *total, &cmd::UsageAccount::job_id, range, out);
        else if (const auto account =
                     state.usage_accounts.get(job_key(total->namespace_(), request.job_id())))
            add_report_rows(*account, usage_in_range(*account, range), range, out);
        if (out.rows_size() > kUsageReportRowsMax)
            return make_error(
                Code::InvalidArgument,
                "the report has more than {} rows: select one namespace, a shorter range or a longer period",
                kUsageReportRowsMax);
    }
    return {};
}

}  // namespace drover::server
