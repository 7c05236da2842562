// SPDX-License-Identifier: Apache-2.0
// Pull before stop: holds an update back until the replacement's node has its images.
//
// The scheduler first plans as if every image were present. If that plan stops a running allocation for a
// replacement whose node has not prefetched, the scheduler plans again without that update, and adds a
// prefetch request. The node's result triggers an evaluation, which prefers that node. A request reserves
// nothing: the stop and the placement still commit in one plan, so ports and capacity are never booked twice.
#pragma once
#include <map>
#include <set>

#include "model/endings.h"
#include "proto/raft/command.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

struct PlaceOption;
struct PlaceWish;

// One instance serves all scheduling passes of one evaluation.
class PrefetchGate {
 public:
    PrefetchGate(const State& state, const model::Evaluation& eval, int64_t now);

    // Returns true if this pass must skip the update.
    bool holds(const PlaceWish& wish) const;
    // Returns the node that the placement should use if it fits there, or "".
    std::string preferred_node(const PlaceWish& wish) const;
    // Returns true if an additional allocation must wait for the held updates, because `option` (null if it
    // does not fit) differs from the first pass. It could otherwise take the capacity that they need.
    bool displaces(const PlaceWish& wish, const PlaceOption* option) const;
    // Returns false if the plan must be made again, because more updates are now held. Otherwise adds the
    // requests to the plan.
    bool admit(cmd::Plan& plan);
    size_t held() const { return held_.size(); }

 private:
    struct Planned {
        std::string node_id;
        bool preempts;
    };

    bool is_update(const AllocRecord& old, model::StopReason stop_reason) const;
    std::vector<const model::Allocation*> updates_of(const cmd::Plan& plan) const;
    RowPtr<Prefetches> current_request(const std::string& alloc_id) const;
    // Returns true if the replacement need not wait. In the first pass, also records its request.
    bool check(const model::Allocation& replacement);

    const State& state_;
    JobPtr job_;  // null if no update is held, as for `job plan`
    int64_t now_;
    int passes_ = 0;
    std::set<std::string, std::less<>> held_, wanted_;  // IDs of running allocations
    std::vector<model::Prefetch> requests_;             // new ones
    std::map<std::string, Planned> first_pass_;         // by allocation name; empty unless an update is held
};

}  // namespace drover::server
