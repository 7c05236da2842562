// SPDX-License-Identifier: Apache-2.0
// Orders namespaces by their recent usage and their weights, people by their GPUs, and jobs by their age.
// Pure.
#pragma once
#include <map>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns false if the scheduler configuration selects the `fifo` order.
bool uses_fair_share(const State& state);

// Returns the namespace's decayed usage in GPU-seconds, with its CPU time converted.
double recent_usage(const State& state, std::string_view ns, int64_t now);

// A waiting job's age level rises from 0 to this limit, and higher levels go first. Without a limit, one
// namespace's old backlog would override fair share for as long as it lasts.
inline constexpr int kAgeLevelMax = 7;
int age_level(int64_t waited_ns);
// Returns the wait at which a job reaches `level`, which is at least 1.
int64_t age_level_threshold(int level);

struct ShareRank {
    int rank = 0;  // from 0, by rising usage per weight; equal for namespaces that tie
    // The namespace has used so little that the aged jobs of heavier users do not overtake its jobs.
    bool light = false;
    bool operator==(const ShareRank&) const = default;
};
using ShareRanks = std::map<std::string, ShareRank>;  // by namespace
ShareRanks fair_share_ranks(const State& state, int64_t now);

// Orders the people who wait in each namespace by the GPUs that they hold there. Ranks, unlike amounts,
// seldom change, so the queue is seldom sorted again.
class PersonRanks {
 public:
    void add(const model::Job& waiting);
    void clear() { people_.clear(); }
    // Returns true if a rank has changed since the last call.
    bool update(const State& state);
    // Returns how many of the namespace's waiting people go before the job's submitter.
    int rank_of(const State& state, const model::Job& job) const;
    bool has_rivals(const model::Job& job) const;

 private:
    using People = std::map<std::string, int>;  // the rank of each submitter
    std::map<std::string, People> people_;      // by namespace
    std::map<std::string, People> ranked_;      // the namespaces with several people, at the last update()
};

}  // namespace drover::server
