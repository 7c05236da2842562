// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/blocked_evals.h"

#include "base/clock.h"
#include "model/status.h"
#include "server-lite/broker/eval_broker.h"
#include "server-lite/scheduler/quota/quota_headroom.h"

namespace drover::server {

bool may_help(const model::Evaluation& eval, const std::string& computed_class) {
    if (eval.escaped_computed_class()) return true;
    auto known = eval.class_eligibility().find(computed_class);
    return known == eval.class_eligibility().end() || known->second;
}

void BlockedEvals::set_enabled(bool enabled) {
    std::lock_guard lock(mutex_);
    enabled_ = enabled;
    if (enabled) return;
    blocked_.clear();
    hopeless_.clear();
    look_ = false;
    unblock_index_.clear();
    newest_room_ = 0;
    for_quota_.clear();
    beyond_nodes_ = 0;
    quota_index_.clear();
    duplicates_.clear();
}

bool BlockedEvals::has_room_for(const model::Evaluation& eval) const {
    const auto quota = quota_index_.find(eval.quota_limit_reached());
    if (quota != quota_index_.end() && eval.snapshot_index() < quota->second) return true;
    if (eval.snapshot_index() >= newest_room_ || waits_for_quota_alone(eval)) return false;
    for (const auto& [computed_class, index] : unblock_index_)
        if (eval.snapshot_index() < index && may_help(eval, computed_class)) return true;
    return false;
}

void BlockedEvals::keep(EvalPtr eval) {
    if (const auto& quota = eval->quota_limit_reached(); !quota.empty()) ++for_quota_[quota];
    if (waits_for_quota_alone(*eval))
        ++beyond_nodes_;
    else
        for (const auto& [computed_class, eligible] : eval->class_eligibility())
            if (!may_help(*eval, computed_class)) ++hopeless_[computed_class];
    look_ = look_ || has_room_for(*eval);
    blocked_[{eval->namespace_(), eval->job_id()}] = std::move(eval);
}

BlockedEvals::Kept::iterator BlockedEvals::drop(Kept::iterator kept) {
    const auto& eval = *kept->second;
    if (const auto quota = for_quota_.find(eval.quota_limit_reached()); quota != for_quota_.end())
        if (--quota->second == 0) for_quota_.erase(quota);
    if (waits_for_quota_alone(eval))
        --beyond_nodes_;
    else
        for (const auto& [computed_class, eligible] : eval.class_eligibility())
            if (!may_help(eval, computed_class) && --hopeless_[computed_class] == 0)
                hopeless_.erase(computed_class);
    return blocked_.erase(kept);
}

void BlockedEvals::block(EvalPtr eval) {
    {
        std::lock_guard lock(mutex_);
        if (!enabled_) return;
        const auto found = blocked_.find({eval->namespace_(), eval->job_id()});
        if (found == blocked_.end()) return keep(std::move(eval));
        auto other = found->second;
        const bool same = other->id() == eval->id();
        if (same || waits_since(*other) <= waits_since(*eval)) {
            drop(found);
            keep(eval);
            std::swap(eval, other);
        }
        if (same) return;
        duplicates_.push_back(std::move(eval));
    }
    if (attention_) attention_();
}

void BlockedEvals::untrack(const JobId& job) {
    std::lock_guard lock(mutex_);
    if (const auto found = blocked_.find(job); found != blocked_.end()) drop(found);
}

void BlockedEvals::unblock(const std::string& computed_class, uint64_t index) {
    std::lock_guard lock(mutex_);
    if (!enabled_) return;
    unblock_index_[computed_class] = newest_room_ = index;
    const auto hopeless = hopeless_.find(computed_class);
    look_ = look_ || (hopeless == hopeless_.end() ? 0 : hopeless->second) + beyond_nodes_ < blocked_.size();
}

void BlockedEvals::unblock_quota(const std::string& quota, uint64_t index) {
    std::lock_guard lock(mutex_);
    if (!enabled_ || quota.empty()) return;
    quota_index_[quota] = index;
    look_ = look_ || for_quota_.contains(quota);
}

bool BlockedEvals::has_room() const {
    std::lock_guard lock(mutex_);
    look_ = look_ && std::any_of(blocked_.begin(), blocked_.end(),
                                 [this](const auto& kept) { return has_room_for(*kept.second); });
    return look_;
}

void BlockedEvals::release() {
    release_if([this](const model::Evaluation& eval) { return has_room_for(eval); });
}

bool BlockedEvals::release_above(int64_t priority, int64_t mono_ns) {
    constexpr int64_t kEarlyReleasesPerSecond = 3;
    const auto goes_first = [&](const model::Evaluation& eval) {
        return eval.priority() > priority && has_room_for(eval);
    };
    {
        const std::lock_guard lock(mutex_);
        if (mono_ns >= early_releases_until_) early_releases_ = 0;
        if (!look_ || early_releases_ == kEarlyReleasesPerSecond ||
            std::ranges::none_of(blocked_, [&](const auto& kept) { return goes_first(*kept.second); }))
            return false;
        if (early_releases_++ == 0) early_releases_until_ = mono_ns + kSecond;
    }
    release_if(goes_first);
    return true;
}

void BlockedEvals::unblock_max_plans() {
    release_if([](const model::Evaluation& eval) { return eval.triggered_by() == model::kTriggerMaxPlans; });
}

void BlockedEvals::release_if(const std::function<bool(const model::Evaluation&)>& wanted) {
    std::vector<EvalPtr> released;
    {
        std::lock_guard lock(mutex_);
        for (auto it = blocked_.begin(); it != blocked_.end();) {
            if (!wanted(*it->second)) {
                ++it;
                continue;
            }
            released.push_back(it->second);
            it = drop(it);
        }
    }
    std::ranges::stable_sort(released, std::greater(),
                             &model::Evaluation::priority);  // workers take them at once
    if (!released.empty()) release_(std::move(released));
}

std::vector<EvalPtr> BlockedEvals::take_duplicates() {
    std::lock_guard lock(mutex_);
    return std::exchange(duplicates_, {});
}

size_t BlockedEvals::size() const {
    std::lock_guard lock(mutex_);
    return blocked_.size();
}

size_t BlockedEvals::for_quota() const {
    std::lock_guard lock(mutex_);
    size_t count = 0;
    for (const auto& [quota, waiting] : for_quota_) count += waiting;
    return count;
}

size_t BlockedEvals::escaped() const {
    std::lock_guard lock(mutex_);
    size_t count = 0;
    for (const auto& [job, eval] : blocked_) count += eval->escaped_computed_class();
    return count;
}

}  // namespace drover::server
