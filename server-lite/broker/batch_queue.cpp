// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/batch_queue.h"

#include "model/status.h"
#include "server-lite/broker/blocked_evals.h"
#include "server-lite/broker/eval_broker.h"
#include "server-lite/scheduler/device_match.h"
#include "server-lite/scheduler/preempt.h"
#include "server-lite/scheduler/quota_headroom.h"

namespace drover::server {
namespace {
// If more nodes than this gain capacity, running the scheduler is cheaper than checking each node.
constexpr size_t kFreedNodesMax = 64;
}  // namespace

bool BatchQueue::takes(const model::Evaluation& eval) {
    return eval.type() == model::kJobTypeBatch && eval.triggered_by() != model::kTriggerMaxPlans;
}

BatchQueue::Rank BatchQueue::rank_of(const model::Evaluation& eval) {
    return {-eval.priority(), eval.job_modify_index(), {eval.namespace_(), eval.job_id()}};
}

std::vector<BatchQueue::Amounts> BatchQueue::needs_of(const model::Evaluation& eval, const State& state) {
    const auto job = state.job(eval.namespace_(), eval.job_id());
    // Report no minimum needs for a job that can also gain capacity by preemption or by replacing its own
    // allocations. Any freed capacity then triggers a retry.
    if (!job || may_preempt(state.config(), job->type()) || job->version() > 0) return {};
    std::vector<Amounts> out;
    for (const auto& [name, metric] : eval.failed_tg_allocs()) {
        const auto* group = model::find_group(*job, name);
        if (!group) return {};
        // Report no minimum needs if a `distinct_property` constraint excluded nodes. An allocation that ends
        // on one node can then make other nodes feasible, so any freed capacity must trigger a retry.
        for (const auto& [why, nodes] : metric.constraint_filtered())
            if (why.starts_with("distinct_property")) return {};
        auto& need = out.emplace_back(Amounts{model::comparable(model::ask_of(*group, false))});
        for (const auto& task : group->tasks())
            for (const auto& device : task.resources().devices()) {
                size_t fewest = device_count(device);
                for (const auto& other : device.otherwise()) fewest = std::min(fewest, device_count(other));
                // Take the maximum rather than the sum, because several requests may share a device.
                need.devices = std::max(need.devices, static_cast<int64_t>(fewest));
            }
    }
    return out;
}

void BatchQueue::clear() {
    const std::lock_guard lock(mutex_);
    queue_.clear();
    ranks_.clear();
    arrivals_.clear();
    current_ = nullptr;
}

EvalPtr BatchQueue::wait(EvalPtr eval, const State& state) {
    auto needs = needs_of(*eval, state);
    const JobId job{eval->namespace_(), eval->job_id()};
    const std::lock_guard lock(mutex_);
    if (current_ && current_->id() == eval->id()) current_ = nullptr;
    EvalPtr other;
    if (const auto known = ranks_.find(job); known != ranks_.end()) other = queue_.at(known->second).eval;
    if (other && other->id() == eval->id()) other = nullptr;
    if (other && waits_since(*other) > waits_since(*eval)) return eval;
    drop(job);
    needs_scan_ = needs_scan_ || eval->snapshot_index() < newest_;
    queue_[ranks_[job] = rank_of(*eval)] = {eval, eval->snapshot_index(), std::move(needs)};
    return other;
}

void BatchQueue::drop(const JobId& job) {
    if (const auto known = ranks_.extract(job)) queue_.erase(known.mapped());
}

void BatchQueue::remove(const JobId& job) {
    const std::lock_guard lock(mutex_);
    drop(job);
}

void BatchQueue::finished(const std::string& eval_id) {
    const std::lock_guard lock(mutex_);
    if (current_ && current_->id() == eval_id) current_ = nullptr;
}

void BatchQueue::capacity_freed_on(const std::set<std::string>& nodes, uint64_t index) {
    const std::lock_guard lock(mutex_);
    newest_ = index;
    needs_scan_ = true;
    for (const auto& id : nodes) nodes_[id] = index;
    if (nodes_.size() <= kFreedNodesMax) return;
    nodes_.clear();
    untracked_until_ = index;
}

void BatchQueue::quota_freed(const std::string& quota, uint64_t index) {
    const std::lock_guard lock(mutex_);
    if (quota.empty()) return;
    quotas_[quota] = newest_ = index;
    needs_scan_ = true;
}

void BatchQueue::capacity_freed_anywhere(uint64_t index) {
    const std::lock_guard lock(mutex_);
    untracked_until_ = newest_ = index;
    needs_scan_ = true;
}

std::vector<BatchQueue::FreeCapacity> BatchQueue::free_capacity(const State& state) const {
    std::vector<FreeCapacity> out;
    for (const auto& [id, index] : nodes_) {
        const auto node = state.node(id);
        if (!node) continue;
        const auto& usage = state.usage_of(id);
        Amounts free{model::available(*node), -std::ranges::count_if(usage.devices, [](const auto& held) {
                         return held.second.parts >= kDeviceParts;
                     })};
        free.plain.subtract(usage.used);
        for (const auto& device : node->node_resources().devices()) free.devices += device.instances_size();
        free.devices = std::max<int64_t>(0, free.devices);
        out.push_back({node, free, index});
    }
    return out;
}

bool BatchQueue::might_fit(const Waiting& waiting, const std::vector<FreeCapacity>& freed) const {
    const auto& eval = *waiting.eval;
    if (waiting.checked_index < untracked_until_) return true;
    if (!eval.quota_limit_reached().empty()) {
        const auto quota = quotas_.find(eval.quota_limit_reached());
        if (quota != quotas_.end() && waiting.checked_index < quota->second) return true;
        if (waits_for_quota_alone(eval)) return false;
    }
    return std::ranges::any_of(freed, [&](const FreeCapacity& capacity) {
        const auto fits = [&](const Amounts& need) {
            return capacity.free.plain.exhausted_by(need.plain).empty() &&
                   capacity.free.devices >= need.devices;
        };
        return waiting.checked_index < capacity.index &&
               (waiting.needs.empty() || std::ranges::any_of(waiting.needs, fits)) &&
               may_help(eval, capacity.node->computed_class());
    });
}

bool BatchQueue::holds_back(const EvalPtr& arrival) {
    const auto& trigger = arrival->triggered_by();
    if (!takes(*arrival) || (trigger != model::kTriggerJobRegister && trigger != model::kTriggerPeriodicJob))
        return false;
    const std::lock_guard lock(mutex_);
    if (!current_ || arrival->priority() > current_->priority()) return false;
    arrivals_.push_back(arrival);
    return true;
}

std::vector<EvalPtr> BatchQueue::next(const State& state) {
    const std::lock_guard lock(mutex_);
    // Wait if a job is being scheduled, or if `state` does not show the latest freed capacity yet. In the
    // second case, the thread that reported the capacity calls next() again.
    if (current_ || state.index < newest_) return {};
    if (needs_scan_) {
        const auto free = queue_.empty() ? std::vector<FreeCapacity>() : free_capacity(state);
        for (auto& [rank, waiting] : queue_) {
            if (waiting.checked_index >= newest_) continue;
            if (!might_fit(waiting, free)) {
                waiting.checked_index = newest_;
                continue;
            }
            current_ = waiting.eval;
            ++turns_;
            drop({current_->namespace_(), current_->job_id()});
            return {current_};
        }
        needs_scan_ = false;
        if (!nodes_.empty()) untracked_until_ = newest_;
        nodes_.clear();
    }
    return std::exchange(arrivals_, {});
}

uint64_t BatchQueue::turn() const {
    const std::lock_guard lock(mutex_);
    return current_ ? turns_ : 0;
}

std::vector<EvalPtr> BatchQueue::expire_turn(uint64_t turn) {
    const std::lock_guard lock(mutex_);
    if (turn == turns_) current_ = nullptr;
    return std::exchange(arrivals_, {});
}

size_t BatchQueue::size() const {
    const std::lock_guard lock(mutex_);
    return queue_.size();
}

size_t BatchQueue::count(const std::function<bool(const model::Evaluation&)>& which) const {
    const std::lock_guard lock(mutex_);
    return static_cast<size_t>(
        std::ranges::count_if(queue_, [&](const auto& entry) { return which(*entry.second.eval); }));
}

void BatchQueue::set_queue_position(model::Evaluation& eval,
                                    const std::function<bool(const std::string&)>& counts) const {
    if (eval.status() != model::kEvalStatusBlocked || !takes(eval)) return;
    const Rank rank = rank_of(eval);
    const std::lock_guard lock(mutex_);
    int64_t place = 1, length = 1;
    const auto count_in = [&](const Rank& other, const std::string& ns) {
        if (other == rank || !counts(ns)) return;
        place += other < rank;
        ++length;
    };
    for (const auto& [other, waiting] : queue_) count_in(other, waiting.eval->namespace_());
    if (current_) count_in(rank_of(*current_), current_->namespace_());
    eval.set_queue_place(place);
    eval.set_queue_length(length);
}

}  // namespace drover::server
