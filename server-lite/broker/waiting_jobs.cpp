// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/waiting_jobs.h"

namespace drover::server {

WaitingJob* WaitingJobs::find(const JobId& job) {
    if (const auto known = ranks_.find(job); known != ranks_.end()) return &queue_.at(known->second);
    return current_ && queued_job_id(*current_->waiting.eval) == job ? &current_->waiting : nullptr;
}

bool WaitingJobs::is_covered(const WaitingJob& waiting, const State& state) {
    return waiting.job && !state.quotas.empty() &&
           covered_.contains(state, waiting.request, *waiting.job, *waiting.eval);
}

WaitingJob& WaitingJobs::insert(WaitingJob waiting) {
    const QueueRank& rank = ranks_[queued_job_id(*waiting.eval)] = order_.rank_of(waiting);
    return queue_[rank] = std::move(waiting);
}

void WaitingJobs::erase(const JobId& job) {
    if (const auto known = ranks_.extract(job)) queue_.erase(known.mapped());
}

void WaitingJobs::clear() {
    queue_.clear();
    ranks_.clear();
    current_.reset();
}

bool WaitingJobs::reorder(const State& state, int64_t now,
                          const std::function<void(WaitingJob&, bool)>& renewed) {
    if (!order_.update(state, now)) return false;
    for (auto unsorted = std::exchange(queue_, {}); !unsorted.empty();) {
        auto item = unsorted.extract(unsorted.begin());
        auto& waiting = item.mapped();
        order_.renew(waiting, waiting.job.get(), state, now);
        const QueueRank rank = order_.rank_of(waiting);
        const bool has_moved = rank != item.key();
        if (has_moved) item.key() = ranks_.at(rank.job) = rank;
        renewed(waiting, has_moved);
        queue_.insert(queue_.end(), std::move(item));
    }
    return true;
}

QueueTurn& WaitingJobs::begin_turn(WaitingJob& waiting) {
    current_ = QueueTurn{std::move(waiting)};
    erase(queued_job_id(*current_->waiting.eval));
    return *current_;
}

std::vector<QueueEntry> WaitingJobs::entries(const State& state, const EvalPtr& planned, int64_t now) const {
    std::vector<QueueEntry> out;
    out.reserve(queue_.size() + 2);  // with the turn and the planned job
    for (const auto& [rank, waiting] : queue_) out.push_back(waiting);
    const auto insert = [&](const QueueEntry& entry) {
        std::erase_if(out, [&](const QueueEntry& other) {
            return other.eval->job_id() == entry.eval->job_id() &&
                   other.eval->namespace_() == entry.eval->namespace_();
        });
        const auto precedes = [&, rank = order_.rank_of(entry)](const QueueEntry& other) {
            return order_.rank_of(other) < rank;
        };
        out.insert(std::ranges::partition_point(out, precedes), entry);
    };
    if (current_) insert(current_->waiting);
    if (planned) insert(order_.entry_for(planned, state, now));
    return out;
}

void WaitingJobs::set_queue_position(model::Evaluation& eval,
                                     const std::function<bool(const std::string&)>& counts) {
    if (eval.status() != model::kEvalStatusBlocked || eval.triggered_by() == model::kTriggerMaxPlans) return;
    const JobId id = queued_job_id(eval);
    const QueueEntry unknown{.eval = std::make_shared<model::Evaluation>(eval),
                             .submitted = eval.job_modify_index(),
                             .priority = eval.priority()};
    const QueueEntry* own = find(id);
    if (own ? own->never_fits() : eval.type() != model::kJobTypeBatch) return;
    const QueueRank rank = order_.rank_of(own ? *own : unknown);
    int64_t place = 1, length = 1;
    const auto count_in = [&](const QueueRank& other, const QueueEntry& entry) {
        if (other.job == id || entry.never_fits() || !counts(other.job.first)) return;
        place += other < rank;
        ++length;
    };
    for (const auto& [other, waiting] : queue_) count_in(other, waiting);
    if (current_) count_in(order_.rank_of(current_->waiting), current_->waiting);
    eval.set_queue_place(place);
    eval.set_queue_length(length);
}

}  // namespace drover::server
