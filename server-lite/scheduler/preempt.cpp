// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/preempt.h"

#include <cmath>

#include "model/status.h"

namespace drover::server {
namespace {

// The cost of preempting more of a group's allocations than `migrate.max_parallel`. It is meant to outweigh
// size_distance().
constexpr double kParallelPenalty = 50;

double size_distance(const model::Comparable& missing, const model::Comparable& held) {
    double sum = 0;
    for (const auto amount :
         {&model::Comparable::cpu, &model::Comparable::memory_mb, &model::Comparable::disk_mb})
        if (missing.*amount > 0)
            sum += std::pow(1 - static_cast<double>(held.*amount) / static_cast<double>(missing.*amount), 2);
    return std::sqrt(sum);
}

// Penalizes preempting more of a group's allocations than its migrate.max_parallel.
double parallel_penalty(const AllocRecord& record, int64_t preempted) {
    const auto* group = model::find_group(*record.job, record.alloc->task_group());
    const int64_t allowed = group ? group->migrate().max_parallel() : 0;
    if (allowed <= 0 || preempted < allowed) return 0;
    return kParallelPenalty * static_cast<double>(preempted + 1 - allowed);
}

}  // namespace

bool may_preempt(const model::SchedulerConfiguration& config, std::string_view job_type) {
    const auto& enabled = config.preemption_config();
    if (job_type == model::kJobTypeSystem)
        return !config.has_preemption_config() || enabled.system_scheduler_enabled();
    if (job_type == model::kJobTypeSysBatch) return enabled.sys_batch_scheduler_enabled();
    if (job_type == model::kJobTypeBatch) return enabled.batch_scheduler_enabled();
    return enabled.service_scheduler_enabled();
}

bool is_preemptible(const AllocRecord& record, const model::Job& by) {
    const bool own = record.alloc->job_id() == by.id() && record.alloc->namespace_() == by.namespace_();
    return !own && holds_resources(record) && by.priority() - record.job->priority() >= kPreemptionDelta;
}

int64_t victim_priority(const AllocRecord& record) {
    return model::server_terminal(*record.alloc) ? 0 : record.job->priority();
}

std::vector<AllocPtr> choose_victims(PreemptionInput input) {
    NodeUsage alone = input.usage;
    for (const auto& record : input.candidates) subtract_usage(alone, *record->alloc);
    if (input.candidates.empty() || !input.fits(alone)) return {};

    struct Candidate {
        AllocPtr record;
        model::Comparable held;
        int64_t priority, preempted;
    };
    std::vector<Candidate> left;
    for (const auto& record : input.candidates)
        left.push_back(
            {record, model::comparable(*record->alloc), victim_priority(*record), input.preempted(*record)});
    const auto cost = [&](const Candidate& one) {
        return std::pair(one.priority, size_distance(input.missing, one.held) +
                                           parallel_penalty(*one.record, one.preempted));
    };
    std::vector<AllocPtr> victims;
    while (!left.empty() && !input.fits(input.usage)) {
        const auto next = std::min_element(left.begin(), left.end(),
                                           [&](const auto& a, const auto& b) { return cost(a) < cost(b); });
        victims.push_back(next->record);
        input.missing.subtract(next->held);
        left.erase(next);
        const auto& gone = *victims.back()->alloc;
        subtract_usage(input.usage, gone);
        for (auto& other : left)
            other.preempted += other.record->alloc->job_id() == gone.job_id() &&
                               other.record->alloc->task_group() == gone.task_group();
    }
    // Spare victims that turned out unnecessary: they lacked the needed port or device, or a later one frees
    // enough.
    for (size_t i = victims.size(); i-- > 0;) {
        add_usage(input.usage, *victims[i]->alloc);
        if (input.fits(input.usage))
            victims.erase(victims.begin() + static_cast<std::ptrdiff_t>(i));
        else
            subtract_usage(input.usage, *victims[i]->alloc);
    }
    return victims;
}

double preemption_score(const std::vector<AllocPtr>& victims) {
    double highest = 1, sum = 0;
    for (const auto& record : victims) {
        const auto priority = static_cast<double>(record->job->priority());
        highest = std::max(highest, priority);
        sum += priority;
    }
    return 1 / (1 + std::exp(0.0048 * (highest + sum / highest - 2048)));
}

}  // namespace drover::server
