// SPDX-License-Identifier: Apache-2.0
// Chooses the job version of a new allocation when the current one must not be placed. Pure.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

struct PlaceWish;

// Below this level, a plan can name only the current version and that of the allocation being replaced.

class Fallback {
 public:
    Fallback(const State& state, JobPtr job);  // `job` is null if it was purged

    // Returns true if the version's deployment has failed, is paused or waits for another region, unless an
    // operator has marked the version as stable.
    bool withholds(const model::Job& version) const;
    // Returns true if the current version is withheld, and deployments control the group's updates.
    bool applies(const model::TaskGroup& group) const;
    // Returns the newest earlier version of the group that is stable or needed no deployment. Failing that,
    // the newest one that has had a healthy allocation, or null.
    JobPtr good_version(const std::string& group) const;
    // Returns true if the group has a good version with other tasks, and the current tasks have not been
    // healthy.
    bool is_unproven(const std::string& group) const;
    // Returns the earlier version that new allocations of some group run, or null.
    JobPtr version_in_use() const;
    // Returns the wish with an earlier version, if applies() and there is one.
    PlaceWish resolve(PlaceWish wish) const;
    // Returns the wish with an earlier version, if there is one.
    PlaceWish downgrade(PlaceWish wish) const;

 private:
    using VersionByGroup = std::map<std::string, JobPtr>;
    VersionByGroup find_good_versions() const;
    bool is_earlier(const model::Job& version) const;
    bool is_good(const AllocRecord& record) const;

    const State& state_;
    JobPtr job_;
    std::set<uint64_t> withheld_;
    mutable std::optional<VersionByGroup> good_;  // found on first use
};

// Scaling creates a job version, whose deployment would roll out a failed update again. Returns the failed
// deployment, without an ID, that this version gets instead, or nothing if it can be deployed.
std::optional<model::Deployment> inherited_failure(const State& state, const JobPtr& job,
                                                   const std::string& scaled_group);

}  // namespace drover::server
