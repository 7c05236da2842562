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

// Returns the group's max_run_duration, or 0 if it counts as unlimited.
int64_t group_time_limit(const model::TaskGroup& group);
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

struct AllocEnding {
    ExpectedEnd end;
    const AllocRecord* record;
};

// Returns true if the reservation can count on the allocation having ended at its start.
bool ends_before(const AllocRecord& record, const model::Forecast& reservation);
// Returns true if the reservation's job is expected to run at `time`.
bool runs_at(const model::Forecast& reservation, int64_t time);
// Returns true for a reservation that begins so late that it must not shut out all jobs without a time limit.
bool is_distant(const model::Forecast& reservation);
// Returns true if the reserved devices are healthy, and each is free or held by batch work that is older than
// the reservation.
bool is_intact(const State& state, const model::Forecast& reservation);
QuotaUse reserved_use(const model::Forecast& reservation);
// Returns the IDs of the reserved nodes. A job that waits only for its quota reserves none.
std::set<std::string_view> reserved_nodes(const model::Forecast& reservation);

// Returns the reservations whose jobs will not have ended by `time`.
Reservations reservations_at(const model::QueueContext& queue, int64_t time);

// The time for which a job would hold resources.
struct RunWindow {
    int64_t start = 0;
    int64_t time_limit = 0;  // 0: none
};
// Returns true if a job must leave the reservation's resources on this node alone.
bool conflicts(const model::Forecast& reservation, const std::string& node_id, RunWindow window);
// Returns true if a job of the same quota must leave the reserved part of the quota alone.
bool conflicts_in_quota(const model::Forecast& reservation, RunWindow window);
bool reserves_node(const model::Forecast& reservation, const std::string& node_id);

// Raises each resource in `usage` to the most that is in use when one of the reservations begins. `vacated`
// lists the allocations that were already subtracted from `usage`.
void add_reserved_usage(NodeUsage& usage, const State& state, const model::Node& node,
                        const Reservations& reservations, const std::set<std::string>& vacated = {});

}  // namespace drover::server
