// SPDX-License-Identifier: Apache-2.0
// Groups nodes into the topology domains (racks, blocks, NVLink domains) that a gang can run in. Pure.
#pragma once
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server::detail {

struct GangDomain {
    std::string attribute;      // that the nodes share; empty for the whole cluster
    std::vector<size_t> nodes;  // indexes into Placer::nodes()
    bool may_preempt = true;
};

// Returns the domains in which to try placing `wishes`, in order: narrow levels before wide ones, and within
// a level the smallest domain that has capacity, which keeps large ones free for large gangs. Members that
// keep running fix the domain. The result is never empty: if nothing fits, it has the closest miss.
std::vector<GangDomain> gang_domains(Work& work, const model::GangPolicy& policy,
                                     const std::vector<const PlaceWish*>& wishes);

// Returns the name of the node's domain, or nothing if the node is not to be used.
using TopologyLevel = std::function<std::optional<std::string>(const model::Node&)>;

// Returns at most `limit` parts of `outer` that have free capacity for `wishes`, in the same order.
std::vector<GangDomain> gang_subdomains(Work& work, const model::GangPolicy& policy,
                                        const std::vector<const PlaceWish*>& wishes, const GangDomain& outer,
                                        std::span<const TopologyLevel> levels, size_t limit);

}  // namespace drover::server::detail
