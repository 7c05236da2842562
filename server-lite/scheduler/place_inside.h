// SPDX-License-Identifier: Apache-2.0
// The inside of Placer, shared by the files that place.h names. Nobody else includes it.
#pragma once
#include "server-lite/scheduler/fragmentation.h"
#include "server-lite/scheduler/node_ranking.h"
#include "server-lite/scheduler/place.h"
#include "server-lite/scheduler/spread.h"

namespace drover::server {

// What a reserved core counts for.
int64_t mhz_per_core(const model::Node& node);
// The first and last port that are given to whoever asks for any.
std::pair<int64_t, int64_t> dynamic_ports(const model::Node& node);
// Whether the plugin of one of the allocation's CSI volumes is missing from the node, or unhealthy.
bool csi_plugin_down(const model::Node& node, const model::Allocation& alloc);

struct Placer::Column {
    NodePtr node;
    model::Comparable available;
    int64_t allocs_max;
    size_t kind;                                // in the NodeCache; only of those that take something new
    const Hardware* hardware;                   // of the NodeCache
    const NodeUsage* usage;                     // with the plan so far
    bool has_gpus = false;
    std::map<std::string, int64_t> job_groups = {};  // allocations of this job, by group
    std::unique_ptr<NodeUsage> own_usage = nullptr;  // for the few nodes on which the plan does something
    int64_t reserved_from = 0;  // the start of the last reservation that `usage` includes
    bool disk_pressure = false;
    const char* closed = nullptr;    // why the node takes no new allocation of the job
    bool own_stops_changed = false;  // since Placer::withhold() added the reservations to `usage`

    bool reserved() const { return reserved_from != 0; }
    NodeUsage& change_usage() {
        if (!own_usage) usage = (own_usage = std::make_unique<NodeUsage>(*usage)).get();
        return *own_usage;
    }
};

struct Placer::Room {
    std::string exhausted;  // why the group does not fit; empty when it does
    std::optional<HardwareOffer> hardware = {};  // when it asks for cores or devices
};

// Whether that is a constraint on volumes or on where the job's other allocations are, not a lack of room.
inline bool is_filter(std::string_view exhausted) {
    return exhausted == "distinct_hosts" || exhausted.starts_with("distinct_property") ||
           exhausted.starts_with("missing property") || exhausted == kNoVolumes || exhausted == kNoCsiVolumes;
}

// All of a score but the penalty and the spread, which change without the node.
struct Placer::Scored {
    bool feasible = true;
    std::string lacks;  // why it is not feasible, or has no room; empty when it fits
    double binpack = 0, devices = 0, anti_affinity = 0, affinity = 0;
    float locality = 0, packing = 0, numa = 0, otherwise = 0;      // of cores and devices; see HardwareOffer
    double sum = 0;                                                // of those that count
    int parts = 0;                                                 // how many do
    float stranded_before = 0, stranded_after = 0, free_gpus = 0;  // see model::GpuFragmentation
    bool packs_devices = false;                                    // Placer::score_packing() was used
};

// The weight of the components that decide between nodes with about the same fragmentation score.
inline constexpr double kTieBreakWeight = 0.01;

// The mean of the parts that count.
inline double final_score(double sum, int parts, bool penalty, double spread) {
    return (sum - penalty + spread) / (parts + penalty + (spread != 0));
}

struct Placer::Eviction {
    bool known = false;
    std::vector<VictimPtr> victims;  // empty if preemption does not help
    // The cost, most significant first.
    int64_t rank = 0;      // the victims' highest; see PreemptionInput
    size_t elsewhere = 0;  // gang members on other nodes
    size_t allocs = 0;
    uint64_t age = 0;  // of the oldest victim, in log entries; only when reclaiming
    Scored scored;     // without the victims
};

// Nodes that take no allocation of a group, counted as metrics show them.
class Unfit {
 public:
    void count(const model::Node& node, bool filtered, const std::string& why, int by);
    void put(model::AllocationMetric& metric) const;

 private:
    using Counts = std::map<std::string, int64_t>;
    int64_t filtered_ = 0, exhausted_ = 0;
    Counts filters_, folded_filters_, dimensions_, filtered_classes_, exhausted_classes_;
};

struct Placer::Ranking {
    Ranking(GroupView& of, size_t nodes) : view(&of), scored(nodes), kind(nodes), order(nodes) {}
    GroupView* view;
    std::vector<Scored> scored;  // per column
    // Nodes of one kind have the same value for each spread block. A kind has two buckets in `order`:
    // the second is for nodes that have some of the group already, whose scores have one part more.
    std::vector<size_t> kind;              // per column
    std::vector<std::vector<int>> values;  // per kind
    NodeRanking order;
    Unfit unfit;
    std::vector<size_t> stale;  // columns to be scored again
    // For each distinct_property, the columns that have each value.
    std::vector<std::map<std::string, std::vector<size_t>>> sharing;
    std::vector<Eviction> evictions;  // per column, once there was no room anywhere
};

struct Placer::GroupView {
    GroupView(const State& state, const model::Job& job, const model::TaskGroup& g)
        : group(&g), feasibility(job, g, &state), volumes(state, job, g) {}
    const model::TaskGroup* group;
    GroupFeasibility feasibility;
    VolumeMatch volumes;
    model::AllocatedResources ask;
    model::Comparable need;
    int64_t cores = 0;
    std::vector<const model::Port*> static_ports;
    HardwareRequest hardware;
    mutable std::unique_ptr<Fragmentation> fragmentation;  // see Placer::fragmentation()
    bool several_devices = false, prefers_numa = false;    // whether those parts of a score count
    double device_weights = 0;  // of all affinities of the devices asked for
    std::vector<const model::Affinity*> affinities;
    double affinity_weights = 0;
    std::vector<SpreadUse> spreads;
    bool distinct_hosts_job = false, distinct_hosts_group = false;
    struct Property {
        std::string target;
        int64_t allowed = 1;
        bool group_only = false;
        std::map<std::string, int64_t> use;
    };
    std::vector<Property> properties;
    size_t changes_seen = 0;  // of Placer::changes_

    // Returns what the node would use with one more allocation of the group.
    model::Comparable added_to(const NodeUsage& usage, const Column& column) const {
        model::Comparable total = usage.used;
        total.add(need);
        if (cores > 0) total.cpu += cores * mhz_per_core(*column.node);
        return total;
    }
};

}  // namespace drover::server
