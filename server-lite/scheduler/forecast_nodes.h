// SPDX-License-Identifier: Apache-2.0
// The nodes on which a waiting job could start, with the expected ends of their allocations. Their resource
// totals rule out most start times, so that a forecast rarely has to run the scheduler. Pure.
#pragma once
#include "server-lite/scheduler/forecast_demand.h"
#include "server-lite/scheduler/hardware/node_cache.h"
#include "server-lite/scheduler/node_outlook.h"
#include "server-lite/scheduler/place/availability.h"
#include "server-lite/scheduler/scheduler.h"

namespace drover::server {

class ForecastNodes {
 public:
    struct Candidate {
        const model::Node* node;
        const Hardware* hardware;
        const NodeUsage* usage;
        bool previous;  // the job's current reservation includes it
        Availability availability;
        std::vector<AllocEnding> endings = {};           // earliest first
        int64_t usable_at = kNeverEnds;                  // a lower bound
        bool full_now = false;                           // even without reservations
        std::unique_ptr<NodeOutlook> outlook = nullptr;  // built on first use
    };
    using NodeIds = std::set<std::string_view>;
    using EndFinder = std::function<ExpectedEnd(const AllocPtr&)>;

    ForecastNodes(const ScheduleInput& input, const ForecastDemand& demand);

    // The nodes of the current reservation come first, then the emptiest.
    const std::vector<Candidate>& candidates() const { return nodes_; }
    bool is_away(const Candidate& candidate) const { return candidate.availability.away_from <= now_; }

    // Reads the allocations of the first `count` candidates. Those on the others never end.
    void read_endings(size_t count, const EndFinder& end_of);
    // Returns the time before which the resource totals rule out a start.
    int64_t lower_bound();
    // Returns the nodes whose allocations and reservations affect a start at `time`, or nothing if `wanted`
    // allocations cannot start then. The other nodes are full both now and then.
    std::optional<NodeIds> relevant_at(int64_t time, int64_t wanted);
    bool relies_on_estimate(const Candidate& candidate, int64_t start) const;

    // Names a node whose return decides the start, or that has capacity but drains too soon for the job.
    void note_unavailable(model::Forecast& out) const;
    // Jobs without a time limit cannot backfill, so one allocation that never ends could let a large job keep
    // them out of an idle cluster. Distant reservations therefore close at most half of the nodes to them.
    void leave_open(model::Forecast& out) const;

 private:
    int64_t reserved_until(const model::Node& node) const;
    bool is_full_now(const Candidate& candidate) const;
    const NodeOutlook& outlook_of(Candidate& candidate);

    const State& state_;
    const model::QueueContext& queue_;
    const ForecastDemand& demand_;
    const model::Job& job_;
    const int64_t now_;
    const int64_t time_limit_ = time_limit_of(job_);
    const DrainRule drain_rule_{job_, state_.job_allocs(job_.namespace_(), job_.id())};
    const std::shared_ptr<const NodeCache> cache_ = node_cache_of(state_);
    std::vector<Candidate> nodes_;
    size_t nodes_read_ = 0;
    std::map<std::string_view, ReservedPlacements> reserved_;  // by earlier jobs, by node ID
    NodeIds own_nodes_;                                        // where the job has allocations
};

}  // namespace drover::server
