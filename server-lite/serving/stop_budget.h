// SPDX-License-Identifier: Apache-2.0
// The one rule for voluntary stops of a service or system job's replicas. Updates, drains and rolling
// restarts all ask it. docs/jobs/guarantees.md states the rule, and docs/decisions/0017-rolling-restarts.md
// the reasons. Pure.
#pragma once
#include "server-lite/serving/service_replicas.h"

namespace drover::server {

struct StopOperation {
    enum Kind { Update, Drain, Restart };
    Kind kind;
    int64_t now;
    int64_t began = now;   // needed only for a restart; the state has the beginnings of the others
    bool overdue = false;  // a restart has reached its deadline, and waits only for other restarts
};

// Why a replica must keep running.
struct StopRefusal {
    enum Cause { BudgetUsed, LastServing, AwaitsDrainedNode, Unhealthy };
    Cause cause;
    ServiceReplica awaited;  // the replica itself if no other has been placed
};
std::string describe(const StopRefusal& refusal);

class StopBudget {
 public:
    // `leaving`: the IDs of allocations that are about to be stopped without a replacement.
    StopBudget(const State& state, const model::Job& job, const model::TaskGroup& group,
               StopOperation operation, const std::set<std::string_view>& leaving = {});

    // Returns nothing if the allocation may stop now.
    std::optional<StopRefusal> check(const AllocRecord& record) const;
    // Counts the allocation as stopped.
    void take(const AllocRecord& record);
    // Returns true if the allocation is known not to be serving.
    bool is_free(const AllocRecord& record) const;
    // Orders allocations by how little they would be missed. Keeps the order of equal ones.
    void sort(std::vector<AllocPtr>& records) const;
    int64_t remaining() const { return limit_ - std::ssize(unavailable_); }
    // Returns how many more replicas, serving or not, the update or restart may touch before it has produced
    // a healthy one. INT64_MAX if it has, or if touching this allocation risks nothing.
    int64_t remaining_unproven(const AllocRecord& record) const;

 private:
    void add(const ServiceReplica& replica, const model::TaskGroup& group, std::string_view deployment_id);
    void limit_unproven(const model::Job& job, const model::TaskGroup& group);
    void limit_unproven_restart();
    bool failed_before_restart(const ServiceReplica& replica) const;

    const State& state_;
    StopOperation operation_;
    int64_t limit_;
    bool keeps_one_ = false;
    std::map<std::string_view, ServiceReplica> replicas_;  // by allocation ID, like the sets
    std::set<std::string_view> unavailable_;               // they use the budget
    std::set<std::string_view> serving_;
    std::set<std::string_view> intact_;        // serving steadily, with all of their main tasks
    std::set<std::string_view> proven_;        // intact, and have shown that they stay up
    std::optional<ServiceReplica> unhealthy_;  // in the active deployment
    bool limits_unproven_ = false;             // the operation has produced no healthy replica yet
    std::set<std::string_view> unproven_;      // replicas that it has replaced meanwhile
};

// Returns false if another operation may have used the job's budget since log index `index`, or is about to.
bool budget_unchanged_since(const State& state, const model::Job& job, uint64_t index);
// Returns true if the job has a pending evaluation without a delay.
bool awaits_scheduling(const State& state, const model::Job& job);

}  // namespace drover::server
