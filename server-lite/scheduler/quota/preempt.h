// SPDX-License-Identifier: Apache-2.0
// Chooses which allocations to evict from a node so that a higher-priority one fits. Used by Evictor. Pure.
#pragma once
#include <functional>
#include <map>
#include <span>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// A job preempts only jobs whose priority is at least this much lower.
inline constexpr int64_t kPreemptionDelta = 10;

// Returns true if the scheduler configuration lets this job type preempt. By default, only system jobs do.
bool may_preempt(const model::SchedulerConfiguration& config, std::string_view job_type);
bool is_preemptible(const AllocRecord& record, const model::Job& by);
// Returns the allocation's priority as a preemption victim: its job's priority, or 0 if it is already
// stopping.
int64_t victim_priority(const AllocRecord& record);

// The kinds of work, by rising cost of an eviction.
enum class WorkKind : uint8_t { Requeueable, NotRequeueable, Service, System };

// A guarantee covers work with a higher standing first, and a reclaim takes it last.
struct Standing {
    WorkKind kind = WorkKind::Requeueable;
    int64_t priority = 0;
    auto operator<=>(const Standing&) const = default;
};
Standing standing_of(const AllocRecord& record);

// What is preempted as a unit: one allocation, or all live members of a gang.
struct Victim {
    std::vector<AllocPtr> allocs;  // never empty; the highest priority first
    // These two are set only if the cluster has quotas.
    QuotaUse use;       // what they count against a quota
    Standing standing;  // the highest of theirs

    const AllocRecord& first() const { return *allocs.front(); }
    std::vector<AllocPtr> on(std::string_view node_id) const;
};
using VictimPtr = std::shared_ptr<const Victim>;

// Groups allocations into victims. All members of a gang yield the same pointer.
class Victims {
 public:
    explicit Victims(const State& state) : state_(state) {}
    VictimPtr of(const AllocPtr& record) const;
    // Lists the quota's victims, apart from `job`: the lowest priority first, then the smallest and the
    // newest.
    std::vector<VictimPtr> in_quota(std::string_view quota, const model::Job& job) const;

 private:
    const State& state_;
    mutable std::map<const AllocRecord*, VictimPtr> gangs_;  // by member
};

// The order in which victims are taken, lowest first. Only a reclaim uses `kind` and `milligpus`.
struct VictimRank {
    enum Ground : uint8_t { Stopping, Borrows, DisplacedByOwnService, LowerPriority };
    Ground ground = Stopping;
    WorkKind kind = WorkKind::Requeueable;
    int64_t priority = 0;
    int64_t milligpus = 0;
    auto operator<=>(const VictimRank&) const = default;
};

struct PreemptionInput {
    std::string_view node_id;
    NodeUsage usage;  // the node's usage, including all candidates
    std::vector<VictimPtr> candidates;
    model::Comparable missing;  // CPU, memory and disk shortfall; 0 or less means enough
    // Returns how many allocations the plan has already preempted from the given allocation's task group.
    std::function<int64_t(const AllocRecord&)> preempted;
    std::function<bool(const NodeUsage&)> fits;
    std::function<VictimRank(const Victim&)> rank;
    // Returns true if a candidate may be preempted in addition to the given victims.
    std::function<bool(const Victim&, std::span<const VictimPtr>)> allowed;
};

// Chooses the victims on a node. Prefers the lowest rank, then the fewest gang members on other nodes, then
// the size closest to the missing resources, and spares any victim that turns out unnecessary. Returns an
// empty list if preemption cannot free enough.
std::vector<VictimPtr> choose_victims(const PreemptionInput& input);

// Scores a preemption from 0 to 1, using Nomad's formula. Victims with lower priorities give a higher score.
double preemption_score(const std::vector<AllocPtr>& victims);

}  // namespace drover::server
