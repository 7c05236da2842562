// SPDX-License-Identifier: Apache-2.0
// Placer: finds the best node for one allocation after the other. Every feasible node is scored once for a
// group; after a placement only the nodes that it changed are scored again, so that a placement among 10,000
// nodes costs little more than among 100. Keeps in mind what the plan has stopped and placed so far. Pure:
// what looks random comes from the seed.
#pragma once
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server-lite/scheduler/feasible.h"
#include "server-lite/scheduler/quota_guarantee.h"
#include "server-lite/scheduler/quota_headroom.h"
#include "server-lite/scheduler/reservation.h"
#include "server-lite/scheduler/volume_match.h"
#include "server-lite/state/state.h"

namespace drover::server {

class Fragmentation;
struct NodeCache;

// splitmix64: the scheduler's only source of chance.
class Seeded {
 public:
    explicit Seeded(uint64_t seed) : state_(seed) {}
    uint64_t next();
    uint64_t below(uint64_t bound) { return bound ? next() % bound : 0; }
    std::string uuid();

 private:
    uint64_t state_;
};

using AllocSet = std::map<std::string, AllocPtr>;  // by id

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

class Placer {
 public:
    // `contended`: others choose at the same time and took what was chosen before, so chance decides among nodes that
    // are about as good.
    Placer(const State& state, const model::Job& job, Seeded& seeded, bool contended = false,
           int64_t now = 0);
    ~Placer();

    // The best node, or none: then `metric` says why. It is filled either way. Where the configuration lets
    // the job preempt others, it does so only when no node has room.
    std::optional<PlaceOption> select(const PlaceRequest& request, model::AllocationMetric& metric);
    // What the plan does meanwhile.
    void stopped(const AllocRecord& record);
    void restored(const AllocRecord& record);  // a stop was withdrawn
    void placed(const model::Allocation& alloc);
    void withdrawn(const model::Allocation& alloc);  // a placement was

    // Before the first placement: treats an allocation as ended, to see what will fit later.
    void vacate(const AllocRecord& record);
    // Likewise frees the quota of the allocations that are stopping, or end by `time`.
    void vacate_quota(const std::vector<AllocEnding>& endings, int64_t time);
    // After vacate(): withholds the reserved capacity that the job, started at `start`, would not free in
    // time.
    void respect(const Reservations& reservations, int64_t start);

    // kept_capacity.cpp. Before the first placement of a batch job: counts the resources of failed replicas
    // as used, if their replacements are due soon.
    void keep_capacity_for_replicas();

    // place_domain.cpp: topology domains
    // Limits select() to `members`, which are indexes into nodes(). The other nodes are filtered with
    // `reason`. An empty reason lifts the limit.
    void confine(const std::vector<size_t>& members, std::string reason);
    // Estimates for each of nodes() how many of the group's allocations with these names fit on it.
    std::vector<int64_t> capacity(const model::TaskGroup& group, const std::vector<std::string>& names,
                                  bool preempting);
    bool may_evict(const model::TaskGroup& group);

    // Whether the node has room for it now.
    bool fits(const PlaceRequest& request, const model::Node& node);
    // Whether the allocation's node could ever run this version of its group.
    bool suits(const model::TaskGroup& group, const model::Node& node, const AllocRecord& record);
    // Which of the group's allocations could be placed where they are under the new job, each next to those
    // before it.
    AllocSet staying(const model::TaskGroup& group, const std::vector<AllocPtr>& records);
    // Per computed class, whether some group could ever run there; and whether a constraint looks at more
    // than classes.
    std::map<std::string, bool> class_eligibility() const;
    bool escaped() const;
    const std::string& quota() const { return quota_.name(); }  // of the job's namespace, if that has one
    bool has_guarantee() const { return quota_.has_guarantee(); }
    size_t candidates() const { return nodes_.size(); }
    const std::vector<NodePtr>& nodes() const { return nodes_; }

 private:
    struct Column;
    struct Eviction;
    struct GroupView;
    struct Ranking;
    struct Room;
    struct Scored;
    using Candidate = std::pair<double, size_t>;  // score, column

    // place.cpp: what one node is to a group
    Column* column_of(std::string_view node_id);  // null: nothing is or may be placed there
    size_t index_of(const Column& column) const;
    GroupView& view(const model::TaskGroup& group);
    void describe(GroupView& group);
    void describe_hardware(GroupView& group) const;
    // Whether the group fits on the node next to `usage`.
    // `updated`: an allocation that is updated in place. It keeps its devices, and volumes whose plugin is
    // down.
    Room room(const GroupView& group, const Column& column, const NodeUsage& usage,
              const AllocRecord* updated = nullptr) const;
    Scored score(const GroupView& group, const Column& column, const NodeUsage& usage) const;

    // place_devices.cpp: device choice and GPU fragmentation
    Fragmentation& fragmentation(const GroupView& group) const;
    std::optional<HardwareOffer> choose_hardware(const GroupView& group, const Column& column,
                                                 const NodeUsage& usage, std::string& lacks) const;
    // Returns the component that replaces `scored`'s binpack and anti-affinity where devices are involved.
    double score_packing(const GroupView& group, const Column& column, const NodeUsage& usage,
                         const Room& space, Scored& scored) const;
    void note_fragmentation(const GroupView& group, const Scored& scored,
                            model::AllocationMetric& metric) const;

    // A quota counts each GPU that it has a share of. Replaces an option that adds one, if the others have
    // room.
    void prefer_counted_gpus(const PlaceRequest& request, PlaceOption& option,
                             model::AllocationMetric& metric);

    // place_rank.cpp: all nodes in order
    Ranking& ranking(GroupView& group);
    void rank_all(GroupView& group);
    void rank(size_t at, Scored scored);
    double spread_boost(GroupView& group, const std::vector<int>& values) const;
    double spread_boost(GroupView& group, const model::Node& node) const;
    std::vector<Candidate> best(const PlaceRequest& request);

    // place_select.cpp: the choice
    std::optional<PlaceOption> select_node(const PlaceRequest& request, model::AllocationMetric& metric);
    std::optional<PlaceOption> select_among_all(const PlaceRequest& request, model::AllocationMetric& metric);
    std::optional<PlaceOption> select_only(const PlaceRequest& request, model::AllocationMetric& metric);
    // What the node lacks after all; empty when `out` has what the allocation gets there.
    std::string take(const GroupView& group, const Column& column, const NodeUsage& usage,
                     std::optional<PlaceOption>& out);
    void note_score(const PlaceRequest& request, GroupView& group, const Column& column, const Scored& scored,
                    model::AllocationMetric& metric) const;

    // place_evict.cpp: preemption. `claim` is what the job may reclaim; see QuotaHeadroom::claim().
    bool evicts() const { return preempts_ || has_guarantee(); }
    QuotaDemand demand(const PlaceRequest& request, const PlaceOption* option = nullptr) const;
    QuotaDimensions claim_on(const PlaceRequest& request, const Column& column) const;
    bool may_evict(const Victim& victim, const QuotaDimensions& claim,
                   std::span<const VictimPtr> taken) const;
    std::vector<AllocPtr> preemptible(const Column& column) const;  // by priority, even if that is disabled
    std::vector<VictimPtr> victims_on(const Column& column, const QuotaDimensions& claim) const;
    Eviction eviction(const PlaceRequest& request, const GroupView& group, const Column& column);
    std::optional<PlaceOption> evict(const PlaceRequest& request, const Column& column,
                                     model::AllocationMetric& metric);
    std::optional<PlaceOption> evict_somewhere(const PlaceRequest& request, model::AllocationMetric& metric);
    std::vector<AllocPtr> quota_victims(QuotaHeadroom headroom, const QuotaDemand& needed,
                                        const std::vector<AllocPtr>& chosen);
    // Adds the victims that bring `option` within the quota, or returns the limits that it exceeds.
    std::vector<std::string> fit_quota(const PlaceRequest& request, std::optional<PlaceOption>& option,
                                       model::AllocationMetric& metric);

    // place_explain.cpp: why there was no place, in numbers; see shortage.h
    void explain(const PlaceRequest& request, model::AllocationMetric& metric);
    void explain_room(const GroupView& group, const Column& column, Shortages& lacking) const;
    void explain_ports(const GroupView& group, const Column& column, Shortages& lacking) const;
    void explain_absence(Shortages& lacking) const;
    void explain_preemption(const GroupView& group, model::Shortage& shortage);

    // place_reserve.cpp: reservations
    void withhold();
    // Undoes withhold() and returns true if the request is within the quota's guarantee.
    bool override_reservations(const PlaceRequest& request);
    // Returns true if only a reservation keeps the group off the node.
    bool explain_reservation(const GroupView& group, const Column& column, Shortages& lacking) const;

    // place_plan.cpp: what the plan does
    void change(const model::Allocation& alloc, int by);
    // An allocation of the job came to the node or left it: for what is shared out by the nodes' properties.
    void count_use(GroupView& view, const model::Node& node, const std::string& group, int by);

    // assign.cpp
    std::string assign(const GroupView& group, const Column& column, const NodeUsage& usage,
                       model::AllocatedResources& out);
    std::string assign_ports(const GroupView& group, const model::Node& node, const NodeUsage& usage,
                             model::AllocatedResources& out);

    const State& state_;
    const model::Job& job_;
    Seeded& seeded_;
    QuotaHeadroom quota_;
    Guarantees guarantees_{state_, job_};
    Victims victims_{state_};
    std::optional<std::vector<VictimPtr>> quota_candidates_;  // listed on first use
    bool contended_ = false;
    int64_t now_ = 0;
    bool spread_algorithm_ = false;
    bool any_gpus_ = false;  // among nodes_
    bool oversubscription_ = false;
    bool preempts_ = false;
    std::shared_ptr<const NodeCache> node_cache_;
    std::vector<NodePtr> nodes_;
    std::vector<bool> in_domain_;  // per node; see confine()
    std::string outside_domain_;
    // Of nodes_, then of others that take nothing new and have some of the job's allocations.
    std::vector<Column> columns_;
    std::vector<std::pair<std::string_view, size_t>> by_id_;  // the columns, in the order of their nodes' ids
    std::map<std::string, std::unique_ptr<GroupView>> groups_;
    std::unique_ptr<Ranking> ranking_;  // of the group that was placed last: a job may have thousands
    std::vector<AllocPtr> existing_;    // of the job
    std::set<std::string> preempted_;   // by the plan
    std::map<std::pair<std::string, std::string>, int64_t> preempted_of_;  // how many, by job and group
    struct Change {
        NodePtr node;
        std::string group;
        int by;
    };
    std::vector<Change> changes_;  // what the plan did so far; a group reads on when it is looked at
    std::map<std::string, int64_t> available_by_dc_;
    int64_t in_pool_ = 0;
    std::set<std::string> vacated_;  // allocation IDs
    RunWindow window_;
    Reservations reservations_;
    // The real usage of the columns whose `usage` includes reservations, if withhold() may be undone.
    std::map<size_t, NodeUsage> real_usage_;
    bool overriding_ = false;        // reservations are not withheld, until the plan exceeds the guarantee
    std::set<std::string> stopped_;  // by the plan; only if there are reservations
    double spread_weights_ = 0;
};

}  // namespace drover::server
