// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/accounting.h"

#include <cmath>
#include <numbers>

#include "base/clock.h"
#include "server-lite/state/usage_series.h"

namespace drover::server {

// The result is derived from the series and not stored, because exp() can differ between servers.
DecayedUsage decayed_usage(const State& state, std::string_view ns, int64_t now_ns, int64_t half_life_ns) {
    const auto account = state.usage_accounts.get(job_key(ns, ""));
    if (!account) return {};
    const int64_t now = std::max(now_ns / kSecond, account->settled_at());
    const double mean_life = static_cast<double>(half_life_ns) / kSecond / std::numbers::ln2;
    const auto weight_after = [&](int64_t age) { return std::exp(-static_cast<double>(age) / mean_life); };
    DecayedUsage out;
    const auto add = [&](int64_t gpu, int64_t cpu, double weight) {
        out.gpu_seconds += static_cast<double>(gpu) * (weight / kMilliPerUnit);
        out.core_seconds += static_cast<double>(cpu) * (weight / kMilliPerUnit);
    };
    // Adds the periods numbered [from, to), each as if its usage were at its middle.
    const auto add_periods = [&](const UsagePeriod& period, int64_t from, int64_t to) {
        const auto& series = (*account.*period.series)();
        to = std::min(to, series.first() + std::min(series.gpu_size(), series.cpu_size()));
        const double step = weight_after(period.seconds);
        double weight = weight_after(std::max<int64_t>(0, now - period.start_of(to) + period.seconds / 2));
        for (int64_t number = to - 1; number >= std::max(from, series.first()); --number, weight *= step) {
            const auto at = static_cast<int>(number - series.first());
            add(series.gpu(at), series.cpu(at), weight);
        }
    };
    const int64_t first_hourly_day =
        kUsageDays.number_at(kUsageHours.start_of(kUsageHours.oldest_at(now)) + kUsageDays.seconds - 1);
    add_periods(kUsageDays, 0, first_hourly_day);
    add_periods(kUsageHours, kUsageHours.number_at(kUsageDays.start_of(first_hourly_day)), INT64_MAX);
    add(account->milligpus(), account->millicores(),
        mean_life * (1 - weight_after(now - account->settled_at())));
    return out;
}

void count_held_gpus(State& state, const AllocRecord& record, int by) {
    if (record.rate.milligpus == 0 || !record.job || record.job->submitter().empty()) return;
    const auto key = pair_key(record.brief.ns, record.job->submitter());
    if ((state.held_milligpus.edit(key) += by * record.rate.milligpus) == 0) state.held_milligpus.erase(key);
}

int64_t milligpus_held_by(const State& state, std::string_view ns, std::string_view submitter) {
    const auto* held = state.held_milligpus.find(pair_key(ns, submitter));
    return held ? *held : 0;
}

double fair_share_weight(const State& state, std::string_view ns) {
    const auto found = state.namespaces.get(ns);
    return found && found->fair_share_weight() > 0 ? found->fair_share_weight() : 1;
}

}  // namespace drover::server
