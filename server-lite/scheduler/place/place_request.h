// SPDX-License-Identifier: Apache-2.0
// The input and the result of placing one allocation.
#pragma once
#include <set>
#include <string>
#include <vector>

#include "server-lite/scheduler/place/volume_match.h"
#include "server-lite/scheduler/quota/quota_dimension.h"

namespace drover::server {

struct PlaceRequest {
    const model::TaskGroup* group = nullptr;
    std::set<std::string> penalty_nodes;  // where it failed before
    std::string preferred_node;           // tried first (sticky disks)
    std::string only_node;                // system jobs
    std::string name = {};                // of the allocation: its volumes may depend on it
    GroupCounts rest_of_gang = {};        // the members that need quota after this one
    const AllocRecord* replaces = nullptr;
};

struct PlaceOption {
    NodePtr node;
    model::AllocatedResources resources;
    VolumeMatch::Assigned volumes = {};
    std::vector<AllocPtr> victims = {};  // it fits only when these have left
    bool reclaims = false;               // they have borrowed what its quota guarantees
};

}  // namespace drover::server
