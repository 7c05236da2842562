// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/usage_series.h"

#include <algorithm>
#include <map>
#include <vector>

#include "base/clock.h"

namespace drover::server {
namespace {

constexpr int64_t kEpochYear = 1970, kMonthsPerYear = 12;
constexpr int64_t kGapSecondsMin = 3600;

// Saturates instead of overflowing.
void accrue(int64_t& total, int64_t rate, int64_t seconds) {
    int64_t amount = 0;
    if (__builtin_mul_overflow(rate, seconds, &amount) || __builtin_add_overflow(total, amount, &total))
        total = INT64_MAX;
}

void extend_series(cmd::UsageSeries& series, const UsagePeriod& period, const cmd::UsageAccount& account,
                   int64_t now) {
    auto& gpu = *series.mutable_gpu();
    auto& cpu = *series.mutable_cpu();
    cpu.Resize(gpu.size(), 0);
    const int64_t oldest = period.oldest_at(now), last = period.number_at(now);
    const int64_t expired = std::clamp<int64_t>(oldest - series.first(), 0, gpu.size());
    const int64_t from = std::max(oldest, period.number_at(account.settled_at()));
    series.set_first(expired == gpu.size() ? from : std::min(from, series.first() + expired));
    for (auto* amounts : {&gpu, &cpu}) {
        if (expired > 0) amounts->erase(amounts->begin(), amounts->begin() + expired);
        amounts->Resize(static_cast<int>(last - series.first() + 1), 0);
    }
    for (int64_t number = from; number <= last; ++number) {
        const int64_t seconds = std::min(now, period.start_of(number + 1)) -
                                std::max(account.settled_at(), period.start_of(number));
        const auto at = static_cast<int>(number - series.first());
        accrue(gpu[at], account.milligpus(), seconds);
        accrue(cpu[at], account.millicores(), seconds);
    }
}

// Returns the series in the order of kUsagePeriods.
std::array<cmd::UsageSeries*, 3> mutable_series(cmd::UsageAccount& account) {
    return {account.mutable_hours(), account.mutable_days(), account.mutable_months()};
}

cmd::UsageGap gap_at_current_rates(const cmd::UsageAccount& account, int64_t start, int64_t end) {
    cmd::UsageGap gap;
    gap.set_start(start);
    gap.set_end(end);
    gap.set_milligpus(account.milligpus());
    gap.set_millicores(account.millicores());
    return gap;
}

// A series whose periods need not be consecutive.
class SparseSeries {
 public:
    explicit SparseSeries(const UsagePeriod& period) : period_(period) {}

    void add(const cmd::UsageSeries& series) {
        for (int at = 0; at < std::min(series.gpu_size(), series.cpu_size()); ++at) {
            auto& [gpu, cpu] = amounts_[series.first() + at];
            accrue(gpu, series.gpu(at), 1);
            accrue(cpu, series.cpu(at), 1);
        }
    }

    // Charges the gap if `sign` is 1, and refunds it if `sign` is -1.
    void charge(const cmd::UsageGap& gap, int64_t sign) {
        const int64_t first = std::max(period_.number_at(gap.start()), period_.oldest_at(gap.end()));
        for (int64_t number = first; number <= period_.number_at(gap.end()); ++number) {
            const int64_t seconds = std::min(gap.end(), period_.start_of(number + 1)) -
                                    std::max(gap.start(), period_.start_of(number));
            auto& [gpu, cpu] = amounts_[number];
            accrue(gpu, gap.milligpus(), sign * seconds);
            accrue(cpu, gap.millicores(), sign * seconds);
            gpu = std::max<int64_t>(gpu, 0);
            cpu = std::max<int64_t>(cpu, 0);
        }
    }

    // Returns the periods that are retained at `now`. The last also gets the usage of all later ones.
    cmd::UsageSeries up_to(int64_t now) const {
        const int64_t last = period_.number_at(now);
        auto next = amounts_.lower_bound(period_.oldest_at(now));
        cmd::UsageSeries out;
        out.set_first(next == amounts_.end() ? last : std::min(next->first, last));
        auto& gpu = *out.mutable_gpu();
        auto& cpu = *out.mutable_cpu();
        gpu.Resize(static_cast<int>(last - out.first() + 1), 0);
        cpu.Resize(gpu.size(), 0);
        for (; next != amounts_.end(); ++next) {
            const auto at = static_cast<int>(std::min(next->first, last) - out.first());
            accrue(gpu[at], next->second.first, 1);
            accrue(cpu[at], next->second.second, 1);
        }
        return out;
    }

 private:
    const UsagePeriod& period_;
    std::map<int64_t, std::pair<int64_t, int64_t>> amounts_;  // GPU and CPU, by period number
};

}  // namespace

int64_t UsagePeriod::number_at(int64_t time) const {
    if (seconds > 0) return time / seconds;
    const auto date = to_civil(time);
    return (date.year - kEpochYear) * kMonthsPerYear + date.month - 1;
}

int64_t UsagePeriod::start_of(int64_t number) const {
    if (number <= 0) return 0;
    if (seconds > 0) return number * seconds;
    return to_unix_seconds({.year = static_cast<int>(kEpochYear + number / kMonthsPerYear),
                            .month = static_cast<int>(number % kMonthsPerYear + 1)})
        .value_or(0);
}

void settle_account(cmd::UsageAccount& account, int64_t now) {
    if (now <= account.settled_at()) return;
    if (account.millicores() > 0) {
        extend_series(*account.mutable_hours(), kUsageHours, account, now);
        extend_series(*account.mutable_days(), kUsageDays, account, now);
        extend_series(*account.mutable_months(), kUsageMonths, account, now);
    }
    account.set_settled_at(now);
}

void settle_reversibly(cmd::UsageAccount& account, int64_t now) {
    // A gap is kept for as long again as it lasted. Each is thus longer than all later ones together, which
    // limits their number.
    auto& gaps = *account.mutable_gaps();
    for (int at = gaps.size() - 1; at >= 0; --at)
        if (now - gaps[at].end() >= gaps[at].end() - gaps[at].start()) gaps.DeleteSubrange(at, 1);
    if (account.settled_at() == 0 || now - account.settled_at() <= kGapSecondsMin)
        return settle_account(account, now);
    auto& gap = *gaps.Add() = gap_at_current_rates(account, account.settled_at(), now);
    for (size_t i = 0; i < kUsagePeriods.size(); ++i) {
        auto& series = *mutable_series(account)[i];
        auto& expired = *gap.add_expired();
        expired.set_first(series.first());
        const auto count = std::min<int64_t>(
            {kUsagePeriods[i]->oldest_at(now) - series.first(), series.gpu_size(), series.cpu_size()});
        for (int at = 0; at < count; ++at) {
            expired.add_gpu(series.gpu(at));
            expired.add_cpu(series.cpu(at));
        }
        extend_series(series, *kUsagePeriods[i], account, now);
    }
    account.set_settled_at(now);
}

bool is_far_ahead(const cmd::UsageAccount& account, int64_t now) {
    return account.settled_at() - now > kGapSecondsMin;
}

void rewind_account(cmd::UsageAccount& account, int64_t now) {
    if (account.settled_at() <= now) return;
    std::vector<cmd::UsageGap> undone;  // newest first
    for (auto& gaps = *account.mutable_gaps(); !gaps.empty() && gaps.rbegin()->end() > now; gaps.RemoveLast())
        undone.push_back(*gaps.rbegin());
    // If no recorded gap covers `now`, assume that the rates have not changed.
    if (const int64_t start = undone.empty() ? account.settled_at() : undone.back().start(); start > now)
        undone.push_back(gap_at_current_rates(account, now, start));

    // Part of the first gap was real: the time up to `now` that stays uncharged otherwise.
    auto real = undone.back();
    int64_t still_charged = account.settled_at() - real.start();
    for (const auto& gap : undone) still_charged -= gap.end() - gap.start();
    real.set_end(std::max(real.start(), now - still_charged));

    for (size_t i = 0; i < kUsagePeriods.size(); ++i) {
        auto& series = *mutable_series(account)[i];
        SparseSeries corrected(*kUsagePeriods[i]);
        corrected.add(series);
        for (const auto& gap : undone) {
            corrected.charge(gap, -1);
            if (const auto at = static_cast<int>(i); at < gap.expired_size()) corrected.add(gap.expired(at));
        }
        corrected.charge(real, 1);
        series = corrected.up_to(now);
    }
    account.set_settled_at(now);
}

}  // namespace drover::server
