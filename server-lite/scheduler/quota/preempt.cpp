// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota/preempt.h"

#include <cmath>

#include "model/gangs.h"
#include "model/interruption.h"
#include "model/status.h"
#include "server-lite/scheduler/quota/quota_dimension.h"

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

// Returns the name of the gang that is preempted together with the allocation, or an empty string.
std::string_view gang_preempted_with(const AllocRecord& record) {
    if (!takes_quota(record)) return {};
    const auto* group = model::find_group(*record.job, record.alloc->task_group());
    return group && model::recovers_together(*record.job, group->name()) ? std::string_view(group->gang())
                                                                         : std::string_view();
}

struct NodeCandidate {
    VictimPtr victim;
    std::vector<AllocPtr> local;  // its allocations on the node
    model::Comparable held;
    VictimRank rank;
    int64_t preempted;

    void leave(NodeUsage& usage) const {
        for (const auto& record : local) subtract_usage(usage, *record->alloc);
    }
};

// Takes the cheapest candidates until the allocation fits. `only_allowed` skips those that the earlier
// victims have brought within their guarantee.
std::vector<VictimPtr> take_cheapest(const PreemptionInput& input, std::vector<NodeCandidate> left,
                                     bool only_allowed) {
    auto usage = input.usage;
    auto missing = input.missing;
    const auto cost = [&](const NodeCandidate& one) {
        return std::tuple(
            one.rank, one.victim->allocs.size() - one.local.size(),
            size_distance(missing, one.held) + parallel_penalty(one.victim->first(), one.preempted),
            one.local.size());
    };
    std::vector<VictimPtr> victims;
    while (!input.fits(usage)) {
        if (left.empty()) return {};
        const auto cheapest = std::ranges::min_element(left, {}, cost);
        const auto next = std::move(*cheapest);
        left.erase(cheapest);
        if (only_allowed && !input.allowed(*next.victim, victims)) continue;
        victims.push_back(next.victim);
        missing.subtract(next.held);
        next.leave(usage);
        const auto& gone = *next.victim->first().alloc;
        for (auto& other : left) {
            const auto& alloc = *other.victim->first().alloc;
            other.preempted += alloc.job_id() == gone.job_id() && alloc.task_group() == gone.task_group();
        }
    }
    // Spare victims that turned out unnecessary: they lacked the needed port or device, or a later one frees
    // enough.
    for (size_t i = victims.size(); i-- > 0;) {
        const auto local = victims[i]->on(input.node_id);
        for (const auto& record : local) add_usage(usage, *record->alloc);
        if (input.fits(usage))
            victims.erase(victims.begin() + static_cast<std::ptrdiff_t>(i));
        else
            for (const auto& record : local) subtract_usage(usage, *record->alloc);
    }
    return victims;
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
    const bool own = record.brief.job_id == by.id() && record.brief.ns == by.namespace_();
    return !own && holds_resources(record) && by.priority() - record.job->priority() >= kPreemptionDelta;
}

int64_t victim_priority(const AllocRecord& record) {
    return model::server_terminal(*record.alloc) ? 0 : record.job->priority();
}

Standing standing_of(const AllocRecord& record) {
    const auto& job = *record.job;
    if (job.type() == model::kJobTypeSystem) return {WorkKind::System, job.priority()};
    if (job.type() == model::kJobTypeService) return {WorkKind::Service, job.priority()};
    const auto* group = model::find_group(job, record.alloc->task_group());
    const bool requeues = job.type() == model::kJobTypeBatch && group && model::allows_requeue(*group);
    return {requeues ? WorkKind::Requeueable : WorkKind::NotRequeueable, job.priority()};
}

std::vector<AllocPtr> Victim::on(std::string_view node_id) const {
    std::vector<AllocPtr> out;
    for (const auto& record : allocs)
        if (record->brief.node_id == node_id) out.push_back(record);
    return out;
}

VictimPtr Victims::of(const AllocPtr& record) const {
    if (const auto known = gangs_.find(record.get()); known != gangs_.end()) return known->second;
    const auto victim = std::make_shared<Victim>();
    if (const auto gang = gang_preempted_with(*record); gang.empty()) {
        victim->allocs = {record};
    } else {
        victim->allocs = state_.job_allocs(record->brief.ns, record->brief.job_id);
        std::erase_if(victim->allocs,
                      [&](const AllocPtr& other) { return gang_preempted_with(*other) != gang; });
        std::ranges::stable_sort(victim->allocs, std::greater(),
                                 [](const AllocPtr& one) { return one->job->priority(); });
        for (const auto& member : victim->allocs) gangs_[member.get()] = victim;
    }
    if (state_.quotas.empty()) return victim;
    for (const auto& member : victim->allocs) {
        if (takes_quota(*record)) victim->use.add(QuotaUse(*member->alloc));
        victim->standing = std::max(victim->standing, standing_of(*member));
    }
    return victim;
}

std::vector<VictimPtr> Victims::in_quota(std::string_view quota, const model::Job& job) const {
    std::vector<VictimPtr> out;
    for (const auto& record : allocs_of_quota(state_, quota)) {
        const bool own = record->brief.job_id == job.id() && record->brief.ns == job.namespace_();
        if (own || !holds_resources(*record)) continue;
        if (auto victim = of(record); victim->allocs.front() == record) out.push_back(std::move(victim));
    }
    std::ranges::stable_sort(out, {}, [&](const VictimPtr& one) {
        return std::tuple(victim_priority(one->first()), one->allocs.size(),
                          state_.index - one->first().brief.create_index);
    });
    return out;
}

std::vector<VictimPtr> choose_victims(const PreemptionInput& input) {
    NodeUsage alone = input.usage;
    std::vector<NodeCandidate> candidates;
    for (const auto& victim : input.candidates) {
        NodeCandidate one{
            victim, victim->on(input.node_id), {}, input.rank(*victim), input.preempted(victim->first())};
        for (const auto& record : one.local) one.held.add(model::comparable(*record->alloc));
        one.leave(alone);
        candidates.push_back(std::move(one));
    }
    if (candidates.empty() || !input.fits(alone)) return {};
    // Check guarantees after sparing first: a victim that is spared later could use up what its quota has
    // borrowed.
    auto victims = take_cheapest(input, candidates, false);
    for (size_t i = 1; i < victims.size(); ++i)
        if (!input.allowed(*victims[i], {victims.data(), i}))
            return take_cheapest(input, std::move(candidates), true);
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
