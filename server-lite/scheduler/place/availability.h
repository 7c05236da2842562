// SPDX-License-Identifier: Apache-2.0
// When a node is out of service, and when a job can therefore start on it. Placement and forecasts both read
// this. Pure.
#pragma once
#include "base/clock.h"
#include "server-lite/scheduler/quota/reservation.h"

namespace drover::server {

inline constexpr char kDrainAnnounced[] = "time before an announced drain";

// How long forecasts count on a node that has left without notice, or whose announced end has passed.
inline constexpr int64_t kShortAbsenceNs = 15 * kMinute;

// The node takes no work from `away_from` until `away_until`.
struct Availability {
    int64_t away_from = kNeverEnds;
    int64_t away_until = kNeverEnds;
    bool assumed = false;  // nobody has announced `away_until`; the node is given up then
};
Availability availability_of(const model::Node& node, int64_t now);

// Returns the allocation's end, which comes earlier than `own` if an announced maintenance removes it.
ExpectedEnd end_on_node(const model::Node& node, const AllocRecord& record, ExpectedEnd own);

// What a forecast tells the scheduler about the time for which it plans.
struct FutureStart {
    int64_t time = 0;
    std::set<std::string_view> returned_nodes = {};  // not ready now, and expected back by then
};

// Decides whether a job's new allocations may start on a node that is going to drain.
class DrainRule {
 public:
    DrainRule(const model::Job& job, const std::vector<AllocPtr>& job_allocs);

    // Returns true if an allocation that starts before the drain may still be running when it begins.
    bool runs_into_drain(const Availability& node, int64_t start) const;
    bool allows(const Availability& node, int64_t start) const;
    // Returns the first time from `start` on that allows() accepts, or kNeverEnds.
    int64_t first_start(const Availability& node, int64_t start) const;

 private:
    bool is_batch_;
    bool requeues_ = true;
    int64_t time_limit_ = 0;  // the longest, of the groups without a deadline; kNeverEnds if one has none
    int64_t deadline_ = 0;    // the latest of the running gangs, which their new members inherit
};

}  // namespace drover::server
