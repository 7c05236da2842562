// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/queue_order.h"

#include "model/status.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/quota/preempt.h"

namespace drover::server {
namespace {

// Returns the time at which the job's age level next rises.
int64_t next_ageing_of(const QueueEntry& entry) {
    return entry.age_level < kAgeLevelMax ? entry.since + age_level_threshold(entry.age_level + 1)
                                          : INT64_MAX;
}

// Returns true if a replica has ended or must move, and its replacement is not placed.
bool lacks_replacement(const AllocRecord& replica, const model::Evaluation& eval) {
    const auto& alloc = *replica.alloc;
    const bool is_wanted =
        replica.brief.stop_reason != model::STOP_NOT_NEEDED &&
        (eval.failed_tg_allocs().empty() || eval.failed_tg_allocs().contains(alloc.task_group()));
    return is_wanted && alloc.next_allocation().empty() &&
           (replica.brief.terminal() || alloc.desired_transition().migrate());
}

// Returns the job's priority, raised for a replica's replacement so that it precedes all batch work that
// could not preempt it at once.
int64_t queue_priority(const model::Evaluation& eval, const model::Job& job, const State& state) {
    // The job's priority caps the evaluation's, which admission policies do not see.
    const int64_t priority = std::min<int64_t>(eval.priority(), job.priority());
    const auto waits = [&](const AllocPtr& replica) { return lacks_replacement(*replica, eval); };
    if (eval.type() != model::kJobTypeService ||
        std::ranges::none_of(state.job_allocs(job.namespace_(), job.id()), waits))
        return priority;
    return priority + (may_preempt(state.config(), model::kJobTypeBatch) ? kPreemptionDelta - 1 : INT32_MAX);
}

}  // namespace

QueueEntry QueueOrder::entry_for(EvalPtr eval, const State& state, int64_t now) const {
    const auto job = state.job(eval->namespace_(), eval->job_id());
    int64_t since = job ? eligible_time(state, *job) : now;
    // A job that is making progress does not age, or a large array would soon precede everything else.
    for (const auto& record : state.job_allocs(eval->namespace_(), eval->job_id()))
        since =
            std::max(since, record->brief.terminal() ? record->brief.modify_time : record->brief.create_time);
    const uint64_t submitted = job ? job->job_modify_index() : eval->job_modify_index();
    QueueEntry entry{std::move(eval), submitted, since, fair_share_ ? age_level(now - since) : 0};
    entry.priority = job ? queue_priority(*entry.eval, *job, state) : entry.eval->priority();
    if (job && fair_share_) entry.person_rank = people_.rank_of(state, *job);
    return entry;
}

QueueRank QueueOrder::rank_of(const QueueEntry& entry) const {
    const auto& eval = *entry.eval;
    const auto found = shares_.find(eval.namespace_());
    const ShareRank share = found == shares_.end() ? ShareRank() : found->second;
    const int level = entry.age_level + (share.light ? kAgeLevelMax : 0);
    const JobId job(eval.namespace_(), eval.job_id());
    return {-entry.priority, -level, share.rank, entry.person_rank, entry.submitted, job};
}

void QueueOrder::add(const QueueEntry& entry, const model::Job* job) {
    if (job) people_.add(*job);
    if (fair_share_) next_ageing_ = std::min(next_ageing_, next_ageing_of(entry));
}

bool QueueOrder::update(const State& state, int64_t now) {
    const bool fair_share = uses_fair_share(state);
    auto shares = fair_share ? fair_share_ranks(state, now) : ShareRanks();
    const bool people_moved = people_.update(state);
    if (fair_share == fair_share_ && shares == shares_ && !people_moved && now < next_ageing_) return false;
    fair_share_ = fair_share;
    shares_ = std::move(shares);
    next_ageing_ = INT64_MAX;
    return true;
}

void QueueOrder::renew(QueueEntry& entry, const model::Job* job, const State& state, int64_t now) {
    entry.age_level = fair_share_ ? age_level(now - entry.since) : 0;
    entry.person_rank = fair_share_ && job ? people_.rank_of(state, *job) : 0;
    if (fair_share_) next_ageing_ = std::min(next_ageing_, next_ageing_of(entry));
}

}  // namespace drover::server
