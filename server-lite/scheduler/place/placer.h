// SPDX-License-Identifier: Apache-2.0
// Placer finds a place for one allocation after the other, and tracks what the plan has stopped and placed so
// far. It decides the order in which reservations, nodes and the quota are consulted; each step is a class:
//
//   CandidateNodes, GroupViews   the nodes with their usage, and what each group requires
//   check_fit(), DeviceChooser   whether a group fits on a node, and which GPUs and cores it gets there
//   NodeScorer, Ranker           how good a node is, and all nodes in that order
//   NodeSelector                 which node is taken; assign_resources() then gives out its ports and devices
//   Evictor                      preemption, and reclaiming a quota's guarantee
//   PlacementQuota               what a request adds to the job's quota, and what it may claim
//   ReservedCapacity             the batch queue's reservations
//   ShortageExplainer            why there was no place
//
// Pure: all randomness comes from the seed.
#pragma once
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server-lite/scheduler/place/place_request.h"
#include "server-lite/scheduler/place/seeded.h"
#include "server-lite/scheduler/quota/reservation.h"
#include "server-lite/state/state.h"

namespace drover::server {

class CandidateNodes;
class Evictor;
class GroupViews;
class NodeScorer;
class NodeSelector;
class PlacementQuota;
class Ranker;
class ReservedCapacity;
struct CandidateNode;
struct FutureStart;
struct GroupView;

using AllocSet = std::map<std::string, AllocPtr>;  // by id

class Placer {
 public:
    // `contended`: others choose at the same time and took what was chosen before, so chance decides among
    // nodes that are about as good. `future` is set for a forecast.
    Placer(const State& state, const model::Job& job, Seeded& seeded, bool contended = false, int64_t now = 0,
           const FutureStart* future = nullptr);
    ~Placer();

    // The best node, or none: then `metric` says why. It is filled either way. Where the configuration lets
    // the job preempt others, it does so only when no node has room.
    std::optional<PlaceOption> select(const PlaceRequest& request, model::AllocationMetric& metric);
    int64_t next_reclaim_time() const;  // see Evictor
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

    // Before the first placement: sets when the job began to wait, which bounds borrowers' minimum run times.
    void set_covered_since(int64_t time);
    // Returns true if the job's guarantee covers an option that select() has just returned.
    bool is_covered(const PlaceRequest& request, const PlaceOption& option) const;

    // Before the first placement: counts `on_node` as used on its node, and `in_quota`, if given, against the
    // job's quota if it is the same one. See kept_capacity.h.
    void keep_capacity(const model::Allocation& on_node, const std::optional<model::Allocation>& in_quota);

    // Limits select() to `members`, which are indexes into nodes(). The other nodes are filtered with
    // `reason`. An empty reason lifts the limit.
    void confine(const std::vector<size_t>& members, std::string reason);
    // Closes the node to new allocations because the job has failed there, or opens it again.
    void set_avoided(std::string_view node_id, bool avoided);
    // Estimates for each of nodes() how many of the group's allocations with these names fit on it.
    std::vector<int64_t> capacity(const model::TaskGroup& group, const std::vector<std::string>& names,
                                  bool preempting);
    bool may_evict() const;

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
    const std::string& quota() const;  // of the job's namespace, if that has one
    bool has_guarantee() const;
    const std::vector<NodePtr>& nodes() const;  // the eligible ones

 private:
    // Returns the group's view, with all that the plan has done so far.
    GroupView& view(const model::TaskGroup& group);
    std::optional<PlaceOption> select_node(const PlaceRequest& request, model::AllocationMetric& metric);
    void spare_costly_victims(const PlaceRequest& request, PlaceOption& option,
                              model::AllocationMetric& metric);
    // Replaces an option that adds a GPU to the quota's count, if the GPUs that it shares have capacity.
    void prefer_counted_gpus(const PlaceRequest& request, PlaceOption& option,
                             model::AllocationMetric& metric);
    // Adds the victims that bring `option` within the quota, or returns the limits that it exceeds.
    std::vector<std::string> fit_quota(const PlaceRequest& request, std::optional<PlaceOption>& option,
                                       model::AllocationMetric& metric);
    void report_failure(const PlaceRequest& request, model::AllocationMetric& metric);
    bool fits_in_place(const GroupView& group, const CandidateNode& node, const AllocRecord& record) const;
    // In these two, by = 1 adds the allocation to the usage, and by = -1 removes it.
    void count_stop(const AllocRecord& record, int by);
    void count_usage(const model::Allocation& alloc, int by);

    const State& state_;
    const model::Job& job_;
    Seeded& seeded_;
    // Each part refers only to parts above it.
    std::unique_ptr<PlacementQuota> quota_;
    std::unique_ptr<CandidateNodes> nodes_;
    std::unique_ptr<GroupViews> groups_;
    std::unique_ptr<NodeScorer> scorer_;
    std::unique_ptr<Ranker> ranker_;
    std::unique_ptr<Evictor> evictor_;
    std::unique_ptr<NodeSelector> selector_;
    std::unique_ptr<ReservedCapacity> reserved_;
};

}  // namespace drover::server
