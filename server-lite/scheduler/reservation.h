// SPDX-License-Identifier: Apache-2.0
// Computes the capacity that reservations leave to later batch jobs. A reservation names the resources that
// its job will take on each node, and when. A later job may use them only if it ends before then. Pure.
#pragma once
#include <set>
#include <vector>

#include "proto/model/forecast.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr int64_t kNeverEnds = INT64_MAX;

using Reservations = std::vector<const model::Forecast*>;

// Returns the longest max_run_duration of the job's groups, or 0 if one of them has none.
int64_t time_limit_of(const model::Job& job);

struct ExpectedEnd {
    int64_t time = kNeverEnds;
    bool estimated = false;  // there is no time limit
};
// Predicts an allocation's end, as seen at `now`. A batch allocation without a time limit is assumed to be
// half done.
ExpectedEnd expected_end(const AllocRecord& record, int64_t now);
ExpectedEnd expected_end(const model::Forecast& reservation);

// Returns the reservations whose jobs will not have ended by `time`.
Reservations reservations_at(const model::QueueContext& queue, int64_t time);

// The time for which a job would hold resources.
struct RunWindow {
    int64_t start = 0;
    int64_t time_limit = 0;  // 0: none
};
// Returns true if a job must leave the reservation's resources on this node alone.
bool conflicts(const model::Forecast& reservation, const std::string& node_id, RunWindow window);
bool reserves_node(const model::Forecast& reservation, const std::string& node_id);

// Raises each resource in `usage` to the most that is in use when one of the reservations begins. `vacated`
// lists the allocations that were already subtracted from `usage`.
void add_reserved_usage(NodeUsage& usage, const State& state, const model::Node& node,
                        const Reservations& reservations, const std::set<std::string>& vacated = {});

}  // namespace drover::server
