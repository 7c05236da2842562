// SPDX-License-Identifier: Apache-2.0
// What a task group requires of a node, gathered once from the job, the group and its tasks. A view also
// counts the job's allocations per attribute value, for `spread` and `distinct_property`. A job may have
// thousands of groups, so a view is built on first use, and reads the plan's changes only when it is used
// again. Pure.
#pragma once
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server-lite/scheduler/place/candidate_nodes.h"
#include "server-lite/scheduler/place/device_chooser.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/place/spread.h"
#include "server-lite/scheduler/place/volume_match.h"

namespace drover::server {

// Returns the CPU that one reserved core counts for.
int64_t mhz_per_core(const model::Node& node);

struct GroupView {
    struct DistinctProperty {
        std::string target;
        int64_t allowed = 1;
        bool group_only = false;
        std::map<std::string, int64_t> use;  // allocations, by value
    };

    GroupView(const State& state, const model::Job& job, const model::TaskGroup& of, const NodeCache& nodes);

    // Returns what the node would use with one more allocation of the group.
    model::Comparable added_to(const NodeUsage& usage, const CandidateNode& node) const {
        model::Comparable total = usage.used;
        total.add(need);
        if (cores > 0) total.cpu += cores * mhz_per_core(*node.node);
        return total;
    }
    bool counts_allocs() const { return !spreads.empty() || !properties.empty(); }

    const model::TaskGroup* group;
    GroupFeasibility feasibility;
    VolumeMatch volumes;
    model::AllocatedResources ask;
    model::Comparable need;
    DeviceChooser devices;
    int64_t cores = 0;
    std::vector<const model::Port*> static_ports;
    std::vector<const model::Affinity*> affinities;
    double affinity_weights = 0;
    std::vector<SpreadUse> spreads;
    bool distinct_hosts_job = false, distinct_hosts_group = false;
    std::vector<DistinctProperty> properties;
    size_t changes_seen = 0;  // see GroupViews::catch_up()
};

struct PropertyValue {
    size_t property;  // an index into GroupView::properties
    std::string value;
};

class GroupViews {
 public:
    GroupViews(const State& state, const model::Job& job, const CandidateNodes& nodes)
        : state_(state), job_(job), nodes_(nodes) {}

    // Returns the group's view. Its counts lack the changes since the last catch_up().
    GroupView& of(const model::TaskGroup& group);
    // Notes that the plan adds an allocation of the job to the node (by = 1), or removes one (by = -1).
    void count(NodePtr node, const std::string& group, int by) {
        changes_.push_back({std::move(node), group, by});
    }
    // Applies the new changes to the view. Returns the values that were or are at their limit, because the
    // nodes that have them must be ranked again.
    std::vector<PropertyValue> catch_up(GroupView& view);

    // These three cover the groups that have a view.
    double spread_weights() const { return spread_weights_; }
    std::map<std::string, bool> class_eligibility() const;
    bool escaped() const;

 private:
    struct Change {
        NodePtr node;
        std::string group;
        int by;
    };

    const State& state_;
    const model::Job& job_;
    const CandidateNodes& nodes_;
    std::map<std::string, std::unique_ptr<GroupView>> views_;
    std::vector<Change> changes_;
    double spread_weights_ = 0;
};

}  // namespace drover::server
