// SPDX-License-Identifier: Apache-2.0
// See the header.
#include "agent/host/recover_queue.h"

#include <algorithm>

#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {

RecoverQueue::RecoverQueue(std::string driver, const HostLimits& limits, boost::asio::io_context& io)
    : driver_(std::move(driver)), limits_(limits), io_(io), suspects_timer_(io) {}

void RecoverQueue::begin(uint64_t generation) {
    std::lock_guard lock(mutex_);
    generation_ = generation;
    on_way_.clear();  // to an instance that this one has replaced, if any: its answers do not count any more
    suspects_from_ns_ = mono_now() + limits_.suspects_wait_ns;
}

void RecoverQueue::end() {
    std::deque<RecoveryPtr> waiting;
    std::vector<RecoveryPtr> held;
    size_t suspects = 0;
    {
        std::lock_guard lock(mutex_);
        generation_ = 0;
        suspects_timer_.cancel();
        suspects = on_way_.size();
        if (!on_way_.empty()) suspects_ = std::exchange(on_way_, {});
        waiting.swap(waiting_);
        held.swap(held_);
        for (auto& recovery : held) recovery->timer.cancel();
    }
    if (suspects > 0)
        log::warn("client.driver_mgr",
                  "plugin was lost while recovering tasks; retrying those last, one at a time",
                  {{"driver", driver_}, {"tasks", suspects}});
    for (auto& recovery : held) recovery->done(std::move(recovery->answer));
    for (auto& recovery : waiting)
        recovery->done(make_error(Code::Unavailable, "the plugin of driver \"{}\" is not running", driver_));
}

void RecoverQueue::offer(uint64_t generation, std::string task_id, Send send, Done<void> done) {
    bool there = false;
    {
        std::lock_guard lock(mutex_);
        there = generation == generation_;
        if (there)
            waiting_.push_back(std::make_shared<Recovery>(io_, std::move(task_id), std::move(send), done));
    }
    if (!there) return done(make_error(Code::Unavailable, "the plugin of driver \"{}\" is not running", driver_));
    pump();
}

void RecoverQueue::forget(const std::string& task_id) {
    {
        std::lock_guard lock(mutex_);
        if (suspects_.erase(task_id) == 0) return;
    }
    pump();  // the others may go all at once again
}

std::vector<RecoverQueue::RecoveryPtr> RecoverQueue::take_next() {
    std::vector<RecoveryPtr> next;
    if (suspects_.empty()) {
        next.assign(waiting_.begin(), waiting_.end());
        waiting_.clear();
    } else if (on_way_.empty() && !waiting_.empty()) {
        auto chosen = std::ranges::find_if(waiting_, [&](const auto& one) { return !suspects_.contains(one->id); });
        if (chosen == waiting_.end()) {
            if (const int64_t left = suspects_from_ns_ - mono_now(); left > 0) {
                suspects_timer_.expires_after(std::chrono::nanoseconds(left));
                suspects_timer_.async_wait([self = shared_from_this()](const boost::system::error_code& cancelled) {
                    if (!cancelled) self->pump();
                });
                return next;
            }
            chosen = waiting_.begin();
        }
        next.push_back(std::move(*chosen));
        waiting_.erase(chosen);
    }
    for (const auto& one : next) on_way_.insert(one->id);
    return next;
}

void RecoverQueue::pump() {
    std::vector<RecoveryPtr> next;
    uint64_t generation = 0;
    {
        std::lock_guard lock(mutex_);
        generation = generation_;
        if (generation != 0) next = take_next();
    }
    for (const auto& one : next)
        one->send([self = shared_from_this(), generation, one](Status status) {
            self->answered(generation, one, std::move(status));
        });
}

void RecoverQueue::answered(uint64_t generation, const RecoveryPtr& recovery, Status status) {
    {
        std::lock_guard lock(mutex_);
        if (generation == generation_) {
            if (!status && outcome_unknown(status.error())) {
                recovery->answer = std::move(status);
                return hold(recovery);
            }
            on_way_.erase(recovery->id);
            suspects_.erase(recovery->id);
        }
    }
    recovery->done(std::move(status));
    pump();
}

void RecoverQueue::hold(const RecoveryPtr& recovery) {
    held_.push_back(recovery);
    recovery->timer.expires_after(std::chrono::nanoseconds(limits_.verdict_ns));
    recovery->timer.async_wait([self = shared_from_this(), recovery](const boost::system::error_code& cancelled) {
        if (cancelled) return;
        {
            std::lock_guard lock(self->mutex_);
            if (std::erase(self->held_, recovery) == 0) return;  // end() was quicker
            self->on_way_.erase(recovery->id);
            self->suspects_.erase(recovery->id);
        }
        recovery->done(std::move(recovery->answer));
        self->pump();
    });
}

}  // namespace drover::agent
