// SPDX-License-Identifier: Apache-2.0
// The invariants of teams that share GPUs. They see every state that a leader publishes, because a wrong
// placement can be undone within milliseconds.
#pragma once
#include <deque>

#include "tests/sim/generated/gpu_view.h"

namespace drover::server::sim::generated {

class Cluster;

class GpuChecks {
 public:
    explicit GpuChecks(Cluster& cluster) : cluster_(cluster) {}

    void enable(bool enabled = true) { enabled_ = enabled; }
    void before_apply(size_t server);  // of a log entry
    void observe();

 private:
    using Condition = std::function<bool(const GpuView&)>;
    struct Wait {
        int64_t blocked_since = 0;
        uint64_t round_index = 0;  // only work that was placed later counts as overtaking it
        int rounds_lost = 0;
    };
    struct PassedOver {
        int64_t time = 0;
        std::set<std::string> jobs;
    };

    void record_state();
    void check_change(const GpuView& after);
    bool held_throughout(const Condition& holds) const;
    bool was_known(const Condition& holds) const;

    void check_cards(const GpuView& after, const Unit& placed);
    void check_people(const Unit& placed);
    void note_passed_over(const GpuView& after, const Unit& placed);
    void forget_deferred_claims(const GpuView& view, const std::string& team);
    void check_eviction(const GpuView& after, const Unit& victim, const AllocRecord& evicted);
    void check_reclaim(const GpuView& after, const Unit& victim, const Unit& claimant);
    void check_victim_order(const GpuView& after, const Unit& victim, const Unit& claimant);
    int64_t earliest_wait_start(const model::Job& job) const;
    void check_overtaking(const GpuView& after, const GpuRequest& request);
    void check_waiting_jobs();
    bool has_lasted(const std::string& what, bool holds);

    Cluster& cluster_;
    bool enabled_ = false;
    int64_t applied_at_ = 0;
    uint64_t recorded_index_ = 0;
    std::vector<std::pair<StatePtr, int64_t>> unchecked_;
    std::deque<GpuView> history_;                    // the last is the state before the change being checked
    int64_t disturbed_at_ = 0;                       // by a restore, or the lack of a leader
    int64_t change_at_ = 0;                          // of the change being checked
    int64_t now_ = 0;                                // of the current observation
    std::map<std::string, Wait> waits_;              // by job ID
    std::map<std::string, PassedOver> passed_over_;  // by the ID of the allocation that was placed instead
    std::map<std::string, int64_t> since_, since_before_;  // lasting conditions, now and when last observed
};

}  // namespace drover::server::sim::generated
