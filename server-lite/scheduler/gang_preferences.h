// SPDX-License-Identifier: Apache-2.0
// What the GPU members of a gang prefer by default: working RDMA adapters, one GPU model and one NVLink
// domain, in that order. They are judged after an ordinary placement, so a gang that meets them, or has to
// wait, costs no search. Pure.
#pragma once
#include "server-lite/scheduler/gang_topology.h"

namespace drover::server::detail {

class GangPreferences {
 public:
    GangPreferences(const Work& work, const std::string& gang);

    // Returns true for the groups that request the same GPUs as the gang's largest GPU group. Other groups,
    // such as a head without GPUs, have no preferences.
    bool covers(const model::TaskGroup& group) const { return groups_.contains(group.name()); }

    // These read the members as the plan leaves them.
    // Returns 0 if all preferences are met. Lower is better.
    unsigned unmet() const;
    std::vector<std::string> warnings() const;
    // Returns the levels whose domains would improve on the plan, best first. Their domains contain all
    // `fixed` nodes, and no `avoided` ones; both are IDs. The levels refer to `avoided`.
    std::vector<TopologyLevel> better_levels(const std::set<std::string>& fixed,
                                             const std::set<std::string>& avoided) const;

 private:
    struct Members {
        std::map<std::string, NodePtr> nodes;  // by ID
        std::set<std::string> models;
        std::vector<NodePtr> staying;  // nodes of the members that the plan does not place
        NodePtr first_choice;          // of the plan's first placement
    };
    Members members() const;

    const Work& work_;
    const std::string& gang_;
    const model::RequestedDevice* request_ = nullptr;
    std::set<std::string_view> groups_;
    bool steered_ = false;  // the job's affinities or spreads choose the nodes
};

}  // namespace drover::server::detail
