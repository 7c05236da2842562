// SPDX-License-Identifier: Apache-2.0
#include "agent/task/user_lookup_monitor.h"

#include "agent/common/reported_conditions.h"
#include "base/json.h"

namespace drover::agent {
namespace {

constexpr size_t kFailingUsersMax = 64;

}  // namespace

std::string UserProbe::failure(const Result<std::string>& output) const {
    return output ? text_at(try_parse_json(*output), user.c_str(), "error") : output.error().message();
}

UserLookupMonitor::UserLookupMonitor(boost::asio::io_context& io, Prober& prober,
                                     ReportedConditions& conditions, int64_t interval_ns)
    : strand_(boost::asio::make_strand(io)),
      prober_(prober),
      conditions_(conditions),
      interval_ns_(interval_ns),
      timer_(strand_) {}

void UserLookupMonitor::record(const std::string& subject, const UserProbe& probe,
                               const std::string& failure) {
    run_on(strand_, [weak = weak_from_this(), subject, probe, failure] {
        if (const auto self = weak.lock()) self->update(subject, probe, failure);
    });
}

void UserLookupMonitor::update(const std::string& subject, const UserProbe& probe,
                               const std::string& failure) {
    const auto found = failing_.find(subject);
    if (failure.empty()) {
        // A subject with a variable can stand for several users.
        if (found == failing_.end() || found->second.user != probe.user) return;
        failing_.erase(found);
    } else {
        if (found == failing_.end() && failing_.size() == kFailingUsersMax) return;
        failing_[subject] = probe;
    }
    conditions_.set(model::ConditionKind::UserLookupFailing, subject, failure);
    if (failure.empty() || std::exchange(timer_armed_, true)) return;
    timer_.expires_after(std::chrono::nanoseconds(interval_ns_));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
        if (const auto self = weak.lock(); self && !cancelled) self->repeat();
    });
}

// Each failure arms the timer again.
void UserLookupMonitor::repeat() {
    timer_armed_ = false;
    for (const auto& [subject, probe] : failing_)
        prober_.run(probe.arguments,
                    callback_on(strand_, weak_from_this(),
                                [subject = subject, probe = probe](UserLookupMonitor& self,
                                                                   const Result<std::string>& output) {
                                    self.update(subject, probe, probe.failure(output));
                                }));
}

}  // namespace drover::agent
