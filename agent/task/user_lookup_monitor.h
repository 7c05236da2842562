// SPDX-License-Identifier: Apache-2.0
// Reports the node condition UserLookupFailing. The servers then send no task of that user, so this repeats
// the lookup until the name service answers. Thread-safe. Stop the prober before destroying the io_context.
#pragma once
#include <map>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/probe/prober.h"

namespace drover::agent {

class ReportedConditions;

struct UserProbe {
    Prober::Arguments arguments;
    std::string user;  // the one whose account is needed; may be empty

    // Returns why the output leaves the user unknown, or "" if the user was found or is absent.
    std::string failure(const Result<std::string>& output) const;
};

class UserLookupMonitor : public std::enable_shared_from_this<UserLookupMonitor> {
 public:
    UserLookupMonitor(boost::asio::io_context& io, Prober& prober, ReportedConditions& conditions,
                      int64_t interval_ns = 10 * kSecond);

    // Records the result of a probe. `subject` is the task's `user` before interpolation.
    void record(const std::string& subject, const UserProbe& probe, const std::string& failure);

 private:
    void update(const std::string& subject, const UserProbe& probe, const std::string& failure);
    void repeat();

    const Strand strand_;
    Prober& prober_;
    ReportedConditions& conditions_;
    const int64_t interval_ns_;
    boost::asio::steady_timer timer_;
    bool timer_armed_ = false;
    std::map<std::string, UserProbe> failing_;  // by subject
};

}  // namespace drover::agent
