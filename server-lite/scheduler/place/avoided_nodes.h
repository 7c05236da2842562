// SPDX-License-Identifier: Apache-2.0
// Keeps a broken node from consuming a batch job: it frees its capacity fastest, and so would get most of the
// work. The verdict is derived from the job's own allocations, and affects no other job. Pure.
#pragma once
#include <map>
#include <set>

#include "base/clock.h"
#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr char kNodeAvoided[] = "the job has failed on the node";

// The longest that a group waits for other nodes at a time: unless it works on one, and if it does.
inline constexpr int64_t kAvoidanceMaxNs = 10 * kMinute, kProvenAvoidanceMaxNs = 24 * kHour;
// One bad input can explain fewer failures in a row.
inline constexpr int kFailuresToBlame = 3;

// A node on which a group's recent allocations have only failed quickly.
struct SuspectNode {
    NodePtr node;
    int failures = 0;  // in a row; the count stops where the delay does
    // From then on it takes one allocation. INT64_MAX while one is there that has not started.
    int64_t closed_until = 0;
    bool occupied = false;  // by an allocation that may yet fail quickly
};

struct GroupSuspects {
    std::map<std::string, SuspectNode, std::less<>> nodes;  // by ID
    bool works_elsewhere = false;                           // it runs or has succeeded on another node
    bool throttled = false;  // if not, the failures are taken for the job's own
};

// Returns the suspects of each group that has any, by name. Only a batch job's current version counts. Gangs
// have none, because their members fail together.
std::map<std::string, GroupSuspects, std::less<>> find_suspects(const State& state, const model::Job& job,
                                                                int64_t now);
// Returns false if find_suspects() would find none at any time. This is cheap.
bool has_failed_attempt(const State& state, const model::Job& job);

// Returns why the evaluation's placements wait for another node, or an empty string if they do not.
std::string describe_avoidance(const model::Evaluation& failed);

// Returns true if each allocation of the group may need the node of a particular volume.
bool is_bound_by_volumes(const model::TaskGroup& group);

// Finds out whether a group could run on some of the ready nodes, if they were empty.
class OtherNodes {
 public:
    // Leaves out the suspects.
    OtherNodes(const State& state, const model::Job& job, const model::TaskGroup& group,
               const GroupSuspects& suspects);
    // Returns true if one allocation, or all of a gang's group, fit without the nodes in `excluded`.
    bool suffice(const std::set<std::string_view>& excluded = {}) const;

 private:
    int64_t wanted_;
    std::vector<std::pair<std::string, int64_t>> slots_;  // by node ID; only a few more nodes than needed
};

}  // namespace drover::server
