// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/availability.h"

#include "model/gang_lifecycle.h"
#include "model/interruption.h"
#include "model/status.h"
#include "server-lite/serving/drains.h"

namespace drover::server {
namespace {

// Work that can be requeued may run into a drain that is further away than this, so that a node does not idle
// for days.
constexpr int64_t kDistantDrainNs = 24 * kHour;

// Returns the deadline of the gang's running members, or 0.
int64_t running_gang_deadline(const model::Job& job, const std::string& gang,
                              const std::vector<AllocPtr>& allocs) {
    for (const auto& record : allocs) {
        if (!holds_resources(*record) || record->brief.server_terminal ||
            record->job->job_modify_index() != job.job_modify_index())
            continue;
        if (const auto* group = model::find_group(job, record->alloc.task_group());
            group && group->gang() == gang)
            return record->alloc->gang().deadline();
    }
    return 0;
}

}  // namespace

Availability availability_of(const model::Node& node, int64_t now) {
    const auto assumed_back = [&](int64_t since) {
        const int64_t until = since + kShortAbsenceNs;
        // A time in the future comes from a wrong clock.
        return Availability{now, since <= now + kMinute && now < until ? until : kNeverEnds, true};
    };
    const auto absence = node_ready(node) ? Availability() : assumed_back(node.unavailable_since());
    if (!node.has_maintenance()) return absence;
    const int64_t start = node.maintenance().start_at(), end = node.maintenance().end_at();
    const bool returns_first = !node_ready(node) && now < start && node.maintenance().has_drain_spec() &&
                               (absence.away_until == kNeverEnds || absence.away_until < start);
    if (returns_first) return absence;
    if (end != 0 && end <= now) return assumed_back(end);
    return {node_ready(node) ? start : now, end == 0 ? kNeverEnds : end};
}

ExpectedEnd end_on_node(const model::Node& node, const AllocRecord& record, ExpectedEnd own) {
    const auto& maintenance = node.maintenance();
    const bool pending = maintenance.has_drain_spec();
    if (maintenance.end_at() == 0 || (!pending && !node.has_drain_strategy()) || drains_last(record))
        return own;
    int64_t gone = maintenance.end_at();
    if (model::runs_to_completion(record.job->type())) {
        const int64_t deadline =
            pending ? maintenance.drain_spec().deadline() : node.drain_strategy().deadline();
        if (deadline == 0) return own;
        gone = std::max(gone,
                        pending ? maintenance.start_at() + deadline : node.drain_strategy().force_deadline());
    }
    return gone < own.time ? ExpectedEnd{gone} : own;
}

DrainRule::DrainRule(const model::Job& job, const std::vector<AllocPtr>& job_allocs)
    : is_batch_(job.type() == model::kJobTypeBatch) {
    if (!is_batch_) return;
    for (const auto& group : job.task_groups()) {
        requeues_ = requeues_ && model::allows_requeue(group);
        const auto& gang = group.gang();
        if (const int64_t deadline = gang.empty() ? 0 : running_gang_deadline(job, gang, job_allocs)) {
            deadline_ = std::max(deadline_, deadline);
            continue;
        }
        const int64_t limit = gang.empty() ? group.max_run_duration() : model::gang_time_limit(job, gang);
        const auto is_to_resume = [&](const AllocPtr& record) {
            return record->brief.terminal() && record->alloc.task_group() == group.name() &&
                   record->alloc->next_allocation().empty() && model::is_shut_down(*record->alloc);
        };
        // The deadline of a gang that resumes after a shutdown also covers its wait for the node.
        const bool resumes = limit > 0 && !gang.empty() && std::ranges::any_of(job_allocs, is_to_resume);
        const int64_t wait = resumes ? group.disconnect().lost_after() : 0;
        time_limit_ = std::max(time_limit_, limit > 0 ? limit + wait : kNeverEnds);
    }
}

bool DrainRule::runs_into_drain(const Availability& node, int64_t start) const {
    if (node.away_from == kNeverEnds || start >= node.away_from) return false;
    return !is_batch_ || time_limit_ > node.away_from - start || deadline_ > node.away_from;
}

bool DrainRule::allows(const Availability& node, int64_t start) const {
    if (node.away_from == kNeverEnds) return true;
    if (start >= node.away_from) return node.away_until != kNeverEnds && start >= node.away_until;
    return !is_batch_ || !runs_into_drain(node, start) ||
           (requeues_ && node.away_from - start > kDistantDrainNs);
}

int64_t DrainRule::first_start(const Availability& node, int64_t start) const {
    return allows(node, start) ? start : node.away_until;
}

}  // namespace drover::server
