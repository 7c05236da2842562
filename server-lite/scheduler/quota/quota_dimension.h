// SPDX-License-Identifier: Apache-2.0
// The resources that a quota limits or guarantees, and how much of each a placement needs. Pure.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

struct NodeCache;

// One amount in a quota. Points into the quota.
struct QuotaDimension {
    std::string_view name, unit;
    int64_t amount = 0;
    int64_t (*scalar)(const QuotaUse&) = nullptr;
    const model::RequestedDevice* device = nullptr;    // set instead of `scalar`
    std::shared_ptr<const NodeCache> nodes = nullptr;  // if set, a partition counts as its part of a card

    int64_t of(const QuotaUse& use) const;  // kDeviceParts per device
    int64_t of(const DeviceModel& kind, int64_t parts) const;
    std::string text(int64_t value) const;
};
using QuotaDimensions = std::vector<QuotaDimension>;

// Lists the amounts that are set.
QuotaDimensions dimensions_of(const model::QuotaResources& resources);
// The same, for comparing with the usage in a cluster.
QuotaDimensions dimensions_of(const State& state, const model::QuotaResources& resources);

// Returns the name of the namespace's quota, or an empty string.
std::string_view quota_name_of(const State& state, std::string_view ns);
// Returns the quota's entry for a region, or an empty one.
const model::QuotaLimit& quota_limit_in(const State& state, std::string_view quota, std::string_view region);

// Lists the allocations that count towards the quota and are meant to run.
std::vector<AllocPtr> allocs_of_quota(const State& state, std::string_view quota);

using GroupCounts = std::map<const model::TaskGroup*, int64_t>;

// What allocations that start together need. Device models and shares depend on the node, so allocations that
// have no node yet count with the least that they could use.
struct QuotaDemand {
    const State& state;
    const model::Job& job;
    GroupCounts unplaced = {};
    QuotaUse placed = {};
    const model::Node* node = nullptr;      // if set, assume this node's devices where they match
    const AllocRecord* replaces = nullptr;  // the allocation whose place one of them takes

    // Returns what they add to `used`. A share of a GPU that `used` already counts adds nothing.
    int64_t of(const QuotaDimension& dimension, const QuotaUse& used = {}) const;
};

// Returns the GPUs that one allocation of the group needs. A share counts as its fraction of the largest
// matching GPU.
double accelerators_needed(const State& state, const model::Job& job, const model::TaskGroup& group);

// Returns the smallest sets of allocations that the job can start: each gang, and one of each other group.
std::vector<QuotaDemand> startable_demands(const State& state, const model::Job& job);
// The same, of the allocations that the evaluation failed to place.
std::vector<QuotaDemand> waiting_demands(const State& state, const model::Job& job,
                                         const model::Evaluation& failed);

}  // namespace drover::server
