// SPDX-License-Identifier: Apache-2.0
// Closes nodes to one evaluation's batch placements: the job's suspect nodes (place/avoided_nodes.h), and for
// a retry the node where it has just failed. All of that is derived from the state. A follow-up evaluation
// ends the wait, so it survives a change of leader. Pure.
#pragma once
#include "server-lite/scheduler/place/avoided_nodes.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server::detail {

class NodeAvoidance {
 public:
    // `wishes` are all of the evaluation's.
    NodeAvoidance(Work& work, const std::vector<PlaceWish>& wishes);

    // Closes the nodes that the wish avoids in the placer, and opens the others.
    void apply(const PlaceWish& wish);
    // Returns true if the wish may use a node that was closed to all of its group's failed placements.
    bool has_untried_node(const PlaceWish& wish) const;
    // These two are about the wish that was applied last.
    void placed(const PlaceWish& wish, const std::string& node_id);
    void failed(const PlaceWish& wish);
    // Explains the waits in the placement failures, and has the job evaluated when the first of them ends.
    void follow_up();

 private:
    struct Closed {
        const GroupSuspects* suspects = nullptr;
        NodePtr failed_on = nullptr;
        int64_t until = 0;  // of `failed_on`
    };
    struct Wait {
        Closed to_all;            // of the group's failed placements
        NodePtr first = nullptr;  // the closed node that opens first
        int64_t until = INT64_MAX;
        bool occupied = false;
    };

    Closed closed_to(const PlaceWish& wish) const;
    void plan_retry(const PlaceWish& culprit, const std::vector<const PlaceWish*>& together);
    bool is_due(int64_t at) const { return at - work_.now <= kRescheduleWindow; }
    bool is_closed(const GroupSuspects* suspects, const std::string& node_id) const;
    void avoid_suspects(const GroupSuspects* suspects, bool avoided);

    Work& work_;
    std::map<std::string, GroupSuspects, std::less<>> suspects_;  // by group
    std::map<std::string, OtherNodes> other_nodes_;               // by group
    std::map<std::string, Closed> retries_;                       // by allocation name
    std::map<std::string, Wait> waits_;                           // by group
    Closed applied_;
};

}  // namespace drover::server::detail
