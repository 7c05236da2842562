// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota_headroom.h"

#include "model/status.h"
#include "server-lite/scheduler/device_match.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {

int64_t devices_of(const QuotaUse& use, const model::RequestedDevice& limit) {
    int64_t count = 0;
    for (const auto& [name, used] : use.devices) {
        model::NodeDeviceResource device;
        device.set_vendor(std::get<0>(name));
        device.set_type(std::get<1>(name));
        device.set_name(std::get<2>(name));
        if (device_named(limit, device)) count += used;
    }
    return count;
}

QuotaHeadroom::QuotaHeadroom(const State& state, const model::Job& job) {
    const auto of = state.namespaces.get(job.namespace_());
    const auto quota = of && !of->quota().empty() ? state.quotas.get(of->quota()) : nullptr;
    if (!quota) return;
    for (const auto& limit : quota->limits())
        if (limit.region() == job.region()) limit_ = &limit.region_limit();
    if (!limit_) return;
    name_ = quota->name();
    namespace_ = job.namespace_();
    now_ = before_ = use_of_quota(state, name_);
}

void QuotaHeadroom::add(const model::AllocatedResources& resources, int times) {
    if (limit_) now_.add(QuotaUse(resources), times);
}

// Whether the allocation counts against this quota. Those in other namespaces, which the plan may preempt,
// are left out.
bool QuotaHeadroom::counts(const AllocRecord& record) const {
    return limit_ && takes_quota(record) && record.alloc->namespace_() == namespace_;
}

void QuotaHeadroom::release(const AllocRecord& record) {
    if (counts(record)) add(record.alloc->allocated_resources(), -1);
}

void QuotaHeadroom::restore(const AllocRecord& record) {
    if (counts(record)) add(record.alloc->allocated_resources());
}

std::vector<std::string> QuotaHeadroom::lacks(const model::AllocatedResources* one_more) const {
    std::vector<std::string> out;
    if (!limit_) return out;
    const auto asked = one_more ? QuotaUse(*one_more) : QuotaUse();
    const auto check = [&](std::string_view what, std::string_view unit, int64_t limit, const auto& amount) {
        const int64_t allowed = std::max<int64_t>(0, limit), wanted = amount(asked), used = amount(now_);
        if (limit == 0 || used + wanted <= std::max(allowed, amount(before_))) return;
        out.push_back(fmt::format("{} of quota {}: {}{} asked for, {} allowed, {} used", what, name_, wanted,
                                  unit, allowed, used));
    };
    check("cpu", " MHz", limit_->cpu(), [](const QuotaUse& use) { return use.sum.cpu; });
    check("cores", "", limit_->cores(), [](const QuotaUse& use) { return use.cores; });
    check("memory", " MB", limit_->memory_mb(), [](const QuotaUse& use) { return use.sum.memory_mb; });
    check("memory_max", " MB", limit_->memory_max_mb(),
          [](const QuotaUse& use) { return use.sum.memory_max_mb; });
    check("allocations", "", limit_->allocations(), [](const QuotaUse& use) { return use.allocs; });
    for (const auto& device : limit_->devices())
        // Unlike the other limits, a device count of 0 allows none. A device that is not listed is unlimited.
        check(device.name(), "", device_count(device) == 0 ? -1 : static_cast<int64_t>(device_count(device)),
              [&](const QuotaUse& use) { return devices_of(use, device); });
    return out;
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
    const bool oversubscribed = oversubscribes_memory(state, job);
    return std::all_of(eval.failed_tg_allocs().begin(), eval.failed_tg_allocs().end(),
                       [&](const auto& failed) {
                           const auto* group = model::find_group(job, failed.first);
                           if (!group) return false;
                           const auto ask = model::ask_of(*group, oversubscribed);
                           return !headroom.lacks(&ask).empty();
                       });
}

}  // namespace drover::server
