// SPDX-License-Identifier: Apache-2.0
// Who holds GPUs in one state, who waits for them, and what the guarantees cover. It follows the manual, and
// uses none of the scheduler's code. Where it cannot be sure that a job could start, it says no.
#pragma once
#include <functional>
#include <map>
#include <set>

#include "server-lite/state/state.h"

namespace drover::server::sim::generated {

using Gpus = std::set<std::string>;  // each is "node ID/device ID"
Gpus gpus_of(const AllocRecord& record);

// An allocation with GPUs that is meant to run, or a gang that recovers together.
struct Unit {
    enum class Kind { System, Service, NotRequeueable, Requeueable };  // in the order of coverage

    const model::Job& job() const { return *allocs.front()->job; }
    const std::string& team() const { return job().namespace_(); }
    std::string name() const { return std::string(allocs.front()->brief.name); }
    bool is_batch() const { return kind >= Kind::NotRequeueable; }
    bool precedes(const Unit& other) const {
        return std::pair(kind, -job().priority()) < std::pair(other.kind, -other.job().priority());
    }

    Kind kind = Kind::System;
    std::vector<AllocPtr> allocs;
    Gpus gpus;
    uint64_t create_index = UINT64_MAX;
    int64_t placed_at = 0;
};
using UnitFilter = std::function<bool(const Unit&)>;

// The smallest step of a job that needs nothing but GPUs, CPU and memory.
struct GpuRequest {
    bool is_service() const;
    int64_t total_gpus() const { return allocs * gpus; }

    JobPtr job;
    int64_t allocs = 1;
    int64_t gpus = 0, cpu = 0, memory_mb = 0;  // of each allocation; a share counts as a whole GPU
    std::string device;
    bool is_share = false;
};
std::optional<GpuRequest> gpu_request_of(const JobPtr& job);

struct TeamQuota {
    int64_t guarantee = 0, limit = INT64_MAX, min_run_time = 0;
};

class GpuView {
 public:
    GpuView(StatePtr of, int64_t at);

    TeamQuota quota(const std::string& team) const;
    const Unit* unit_of(std::string_view alloc_id) const;  // may be null
    int64_t count_gpus(const UnitFilter& counts) const;
    int64_t count_stopping_gpus(const std::string& team) const;

    // Returns the team's units that its guarantee does not cover, after `claimed` GPUs have been taken from
    // it. The order within one plan is unspecified, so the units that `goes_first` selects lead there.
    std::set<const Unit*> uncovered(const std::string& team, const UnitFilter& goes_first,
                                    int64_t claimed = 0) const;
    bool is_uncovered(const Unit& unit) const;  // whatever that order is
    // Counts the GPUs of the team's units that `unit` does not precede.
    int64_t count_gpus_down_to(const Unit& unit) const;
    // Returns true if it is covered together with all its equals, so that no newer one can take its place.
    bool is_covered(const Unit& unit, int64_t claimed = 0) const;

    bool covers(const GpuRequest& request) const;
    bool is_within_limit(const GpuRequest& request) const;
    bool fits_idle_gpus(const GpuRequest& request) const;
    // Returns true if it fits once the selected units have ended, and all that is stopping.
    bool fits_without(const GpuRequest& request, const UnitFilter& ends) const;
    // Returns true if it is covered, and fits the idle GPUs and those that it may reclaim from the selected
    // units at that time.
    bool can_claim(const GpuRequest& request, int64_t now, const UnitFilter& may_take = nullptr) const;
    int64_t count_kept_gpus(const std::string& team) const;  // for replacements of its replicas
    int64_t count_usable_gpus() const;

    StatePtr state;
    int64_t time;
    std::vector<Unit> units;
    std::map<std::string, JobPtr> blocked;      // the jobs that wait for GPUs, by ID
    std::map<std::string, GpuRequest> waiters;  // those of them that nothing else can hold back

 private:
    struct OpenNode {
        NodePtr node;
        Gpus healthy;
    };
    using NodeList = std::vector<const OpenNode*>;
    using GpuCounter = std::function<int64_t(const NodeList&)>;
    void add_alloc(const AllocPtr& record);
    void add_blocked(const JobPtr& job);
    int64_t room_on(const model::Node& node, const GpuRequest& request) const;
    bool fits(const GpuRequest& request, const GpuCounter& count_available) const;
    int64_t count_gpus_without(const NodeList& nodes, const UnitFilter& ends, bool after_stops) const;

    std::vector<OpenNode> open_nodes_;
    std::map<std::string, Gpus> stopping_;                   // by team
    std::map<std::string, Gpus> kept_;                       // by team, for the replacements of replicas
    std::map<std::string, model::Comparable> kept_on_node_;  // the same replicas' CPU and memory
};

}  // namespace drover::server::sim::generated
