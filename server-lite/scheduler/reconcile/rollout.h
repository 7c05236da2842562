// SPDX-License-Identifier: Apache-2.0
// The rollout of a job's newest version: what becomes of the latest deployment, how many allocations may be
// replaced while it runs, and whether a new one begins. Shared by the schedulers of service and system jobs.
// Pure.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "proto/raft/command.pb.h"
#include "server-lite/scheduler/place/placer.h"
#include "server-lite/serving/stop_budget.h"

namespace drover::server {

// What a plan says about deployments.
struct DeploymentPlan {
    std::string id;  // that new allocations belong to; may be empty
    std::optional<model::Deployment> begun;
    std::vector<cmd::DeploymentStatusUpdate> updates;
};

// Whether it rolls out this version of this job, not one of an earlier job with the same name.
bool is_of_version(const model::Deployment& deployment, const model::Job& job);
// Returns true if the deployment has failed, is paused, or waits for another region.
bool is_held(const model::Deployment& deployment);
// Returns true if deployments control the group's updates. Only service and system jobs have such groups.
bool rolls(const model::TaskGroup& group);

class Rollout {
 public:
    // `job`: null when it is gone. `latest`: its newest deployment, of whatever version.
    Rollout(const State& state, const model::Evaluation& eval, JobPtr job, const DeploymentPtr& latest,
            Seeded& seeded);

    // The group's part in the deployment of this version; null when it has none or the deployment was
    // successful.
    const model::DeploymentState* part_of(const std::string& group) const;
    bool succeeded() const;
    bool failed() const;
    bool held() const;         // paused, failed, or awaits its turn
    bool awaits_turn() const;  // among several regions
    // Whether it is for the deployment to say what becomes of an allocation that failed. One that was healthy
    // before has passed: it is replaced like any other, and so is one that has lost its device.
    bool judges(const model::Allocation& alloc) const;
    // Whether it is a canary of the rollout that is under way. Any other that nobody has promoted is not
    // needed.
    bool tries(const model::Allocation& alloc) const;
    // How many canaries the group has beside its old allocations, which stay as they are until these are
    // promoted, also when the rollout has failed. 0: it has none, or they were promoted. `replaces`: there is
    // something to replace. An automatic revert has none, because its version was stable before.
    int64_t canaries(const model::TaskGroup& group, bool replaces) const;
    // The group's highest count in the job versions that its allocations, other than canaries, belong to.
    int64_t previous_count(const model::TaskGroup& group, const AllocSet& allocs) const;
    bool promoted(const std::string& group) const;  // its canaries, in a deployment that goes on
    bool placed_as_canary(const AllocRecord& record) const;
    // Returns true if the running deployment has had unhealthy allocations of the group, and no healthy one.
    bool all_allocs_unhealthy(const model::TaskGroup& group) const;
    // Returns true if the update may replace the allocation now. Otherwise calls defer().
    bool admits(const model::TaskGroup& group, const StopBudget& budget, const AllocRecord& record);
    // Notes that a later step of a deployment must replace some of the group's allocations.
    void defer(const model::TaskGroup& group) { waiting_.insert(group.name()); }
    // Whether enough of them are healthy.
    bool done(const model::TaskGroup& group, const AllocSet& kept) const;

    // Begins a deployment when this version needs one. `total`: allocations that are still to change or to
    // come; `updated`: those of them that are updated now, or tried out by canaries; `allocs`: all that the
    // group has or had.
    void want(const model::TaskGroup& group, int64_t total, uint64_t updated, const AllocSet& allocs,
              int64_t canaries = 0);
    // Gives the group a part if another group begins a deployment. That deployment waits for this group too,
    // and only a part has its health counted, its next steps evaluated and a deadline.
    void include(const model::TaskGroup& group, int64_t total, int64_t canaries);
    // `complete`: nothing is left to do for any group.
    DeploymentPlan finish(bool complete);

 private:
    bool active() const;
    void end(const model::Deployment& deployment, std::string_view status, std::string_view description);

    const model::Evaluation& eval_;
    JobPtr job_;
    DeploymentPtr deployment_;  // of this version, whatever its status
    bool auto_revert_ = false;
    Seeded& seeded_;
    DeploymentPlan out_;
    std::set<std::string> waiting_;  // groups
    std::map<std::string, model::DeploymentState> included_;
};

}  // namespace drover::server
