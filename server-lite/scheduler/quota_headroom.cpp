// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota_headroom.h"

#include "model/status.h"
#include "server-lite/scheduler/preempt.h"

namespace drover::server {
namespace {
constexpr std::string_view kExceedsWholeQuota = "; it cannot fit until the quota is raised";
}

QuotaHeadroom::QuotaHeadroom(const State& state, const model::Job& job) : state_(&state) {
    const auto quota = quota_name_of(state, job.namespace_());
    const auto& limit = quota_limit_in(state, quota, job.region());
    limits_ = dimensions_of(limit.region_limit());
    guaranteed_ = dimensions_of(limit.guaranteed());
    if (limits_.empty() && guaranteed_.empty()) return;
    name_ = quota;
    now_ = before_ = use_of_quota(state, name_);
}

void QuotaHeadroom::add(const model::AllocatedResources& resources, int times) {
    if (!name_.empty()) now_.add(QuotaUse(resources), times);
}

bool QuotaHeadroom::counts(const AllocRecord& record) const {
    return !name_.empty() && takes_quota(record) && quota_name_of(*state_, record.brief.ns) == name_;
}

void QuotaHeadroom::release(const AllocRecord& record) {
    if (counts(record)) add(record.alloc->allocated_resources(), -1);
}

void QuotaHeadroom::restore(const AllocRecord& record) {
    if (counts(record)) add(record.alloc->allocated_resources());
}

std::vector<std::string> QuotaHeadroom::lacks(const QuotaDemand& demand) const {
    std::vector<std::string> out;
    for (const auto& limit : limits_) {
        const int64_t wanted = demand.of(limit), used = limit.of(now_);
        if (used + wanted <= std::max(limit.amount, limit.of(before_))) continue;
        out.push_back(fmt::format("{} of quota {}: {}{} asked for, {} allowed, {} used{}", limit.name, name_,
                                  limit.text(wanted), limit.unit, limit.text(limit.amount), limit.text(used),
                                  wanted > limit.amount ? kExceedsWholeQuota : ""));
    }
    return out;
}

bool QuotaHeadroom::never_fits(const QuotaDemand& demand) const {
    return std::ranges::any_of(limits_, [&](const auto& limit) { return demand.of(limit) > limit.amount; });
}

QuotaDimensions QuotaHeadroom::claim(const QuotaDemand& demand) const {
    QuotaDimensions out;
    for (const auto& guarantee : guaranteed_) {
        const int64_t wanted = demand.of(guarantee);
        if (wanted == 0) continue;
        if (guarantee.of(now_) + wanted > guarantee.amount) return {};
        out.push_back(guarantee);
    }
    return out;
}

bool exceeds_quota_alone(const State& state, const model::Job& job) {
    const QuotaHeadroom headroom(state, job);
    return !headroom.name().empty() &&
           std::ranges::any_of(startable_demands(state, job),
                               [&](const auto& demand) { return headroom.never_fits(demand); });
}

bool exceeds_quota_alone(const model::AllocationMetric& metric) {
    const auto& messages = metric.quota_exhausted();
    return std::any_of(messages.begin(), messages.end(),
                       [](const auto& text) { return text.ends_with(kExceedsWholeQuota); });
}

bool waits_for_quota_alone(const model::Evaluation& eval) {
    const auto& failed = eval.failed_tg_allocs();
    return !eval.quota_limit_reached().empty() && !failed.empty() &&
           std::all_of(failed.begin(), failed.end(),
                       [](const auto& group) { return !group.second.quota_exhausted().empty(); });
}

bool still_lacks_quota(const State& state, const model::Evaluation& eval, const model::Job& job) {
    if (eval.status() != model::kEvalStatusBlocked || !waits_for_quota_alone(eval) ||
        eval.job_modify_index() != job.job_modify_index())
        return false;
    const QuotaHeadroom headroom(state, job);
    // A job with live allocations may free quota by replacing them, so it needs a full evaluation.
    if (headroom.name() != eval.quota_limit_reached() || state.job_of_live_alloc(job.namespace_(), job.id()))
        return false;
    // So does one that may free quota by preemption, or whose message names a limit that has changed.
    if (may_preempt(state.config(), job.type()) ||
        state.quotas.get(headroom.name())->modify_index() > eval.snapshot_index())
        return false;
    return std::all_of(eval.failed_tg_allocs().begin(), eval.failed_tg_allocs().end(),
                       [&](const auto& failed) {
                           const auto* group = model::find_group(job, failed.first);
                           return group && !headroom.lacks({state, job, {{group, 1}}}).empty();
                       });
}

}  // namespace drover::server
