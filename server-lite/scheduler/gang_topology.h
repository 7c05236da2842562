// SPDX-License-Identifier: Apache-2.0
// Groups nodes into the topology domains (racks, blocks, NVLink domains) that a gang can run in. Pure.
#pragma once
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

}  // namespace drover::server::detail
