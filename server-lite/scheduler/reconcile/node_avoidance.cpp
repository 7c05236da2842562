// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/node_avoidance.h"

#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/runs/run_slots.h"

namespace drover::server::detail {
namespace {

// A wait also ends when the other nodes leave, or fail the job too. Nothing evaluates the job then.
constexpr int64_t kAvoidanceReviewNs = 5 * kMinute;

// Returns true if the wish would lose its data on another node.
bool needs_its_node(const PlaceWish& wish) {
    const auto& disk = wish.group->ephemeral_disk();
    return wish.resumes || is_bound_by_volumes(*wish.group) ||
           (wish.previous && disk.sticky() && !disk.migrate());
}

bool is_forced_retry(const PlaceWish& wish) {
    return wish.previous && wish.previous->alloc->desired_transition().force_reschedule();
}

bool retries_failure(const PlaceWish& wish, const model::Job& job) {
    return wish.reschedule && wish.previous && wish.previous->brief.end_cause == model::END_FAILED &&
           wish.previous->job->version() == job.version();
}

// One member's failure usually causes the others'. Orders the likely cause first.
std::pair<bool, int64_t> blame_order(const PlaceWish* retry) {
    const auto& alloc = *retry->previous->alloc;
    return {alloc.node_fault() == model::NODE_FAULT_NONE, task_finish_time(alloc)};
}

}  // namespace

NodeAvoidance::NodeAvoidance(Work& work, const std::vector<PlaceWish>& wishes) : work_(work) {
    if (wishes.empty() || !has_failed_attempt(work.state, *work.job)) return;
    suspects_ = find_suspects(work.state, *work.job, work.now);
    std::map<std::string_view, std::vector<const PlaceWish*>> gangs;
    for (const auto& wish : wishes)
        if (!wish.group->gang().empty())
            gangs[wish.group->gang()].push_back(&wish);
        else if (retries_failure(wish, *work.job))
            plan_retry(wish, {&wish});
    for (const auto& [name, members] : gangs) {
        auto failed = members;
        std::erase_if(failed, [&](const PlaceWish* wish) { return !retries_failure(*wish, *work.job); });
        if (!failed.empty()) plan_retry(**std::ranges::min_element(failed, {}, blame_order), members);
    }
}

// Closes the culprit's node to the wishes that are placed together, if they could all run elsewhere.
void NodeAvoidance::plan_retry(const PlaceWish& culprit, const std::vector<const PlaceWish*>& together) {
    const auto& alloc = *culprit.previous->alloc;
    const auto node = work_.state.node(alloc.node_id());
    if (!node || !node_ready(*node)) return;
    static const GroupSuspects kNone;
    const auto found = suspects_.find(culprit.group->name());
    const auto& suspects = found == suspects_.end() ? kNone : found->second;
    const bool is_nodes_fault = suspects.works_elsewhere && suspects.nodes.contains(node->id());
    const int64_t until = reschedule_time(alloc, *culprit.group, work_.now).value_or(0) +
                          (is_nodes_fault ? kProvenAvoidanceMaxNs : kAvoidanceMaxNs);
    if (is_due(until)) return;
    // A node where the index has failed before is no better.
    std::set<std::string_view> tried = {node->id()};
    for (const auto& event : alloc.reschedule_tracker().events()) tried.insert(event.prev_node_id());
    std::set<const model::TaskGroup*> groups;
    for (const auto* wish : together) {
        if (needs_its_node(*wish) || is_forced_retry(*wish)) return;
        if (!groups.insert(wish->group).second) continue;
        const auto others =
            other_nodes_.try_emplace(wish->group->name(), work_.state, *work_.job, *wish->group, suspects);
        if (!others.first->second.suffice(tried)) return;
    }
    for (const auto* wish : together) retries_[wish->name] = {.failed_on = node, .until = until};
}

NodeAvoidance::Closed NodeAvoidance::closed_to(const PlaceWish& wish) const {
    Closed out;
    if (const auto retry = retries_.find(wish.name); retry != retries_.end()) out = retry->second;
    const auto found = suspects_.find(wish.group->name());
    if (found != suspects_.end() && found->second.throttled && !needs_its_node(wish) &&
        !is_forced_retry(wish))
        out.suspects = &found->second;
    return out;
}

void NodeAvoidance::avoid_suspects(const GroupSuspects* suspects, bool avoided) {
    if (!suspects) return;
    for (const auto& [id, suspect] : suspects->nodes)
        if (is_closed(suspects, id)) work_.placer->set_avoided(id, avoided);
}

bool NodeAvoidance::is_closed(const GroupSuspects* suspects, const std::string& node_id) const {
    if (!suspects || !suspects->nodes.contains(node_id)) return false;
    return !is_due(suspects->nodes.at(node_id).closed_until);
}

void NodeAvoidance::apply(const PlaceWish& wish) {
    const Closed before = std::exchange(applied_, closed_to(wish));
    if (before.suspects == applied_.suspects && before.failed_on == applied_.failed_on) return;
    if (before.suspects != applied_.suspects) {
        avoid_suspects(before.suspects, false);
        avoid_suspects(applied_.suspects, true);
    }
    if (before.failed_on)
        work_.placer->set_avoided(before.failed_on->id(),
                                  is_closed(applied_.suspects, before.failed_on->id()));
    if (applied_.failed_on) work_.placer->set_avoided(applied_.failed_on->id(), true);
}

bool NodeAvoidance::has_untried_node(const PlaceWish& wish) const {
    const auto wait = waits_.find(wish.group->name());
    if (wait == waits_.end()) return false;
    const Closed &untried = wait->second.to_all, own = closed_to(wish);
    return (untried.suspects && !own.suspects) || (untried.failed_on && untried.failed_on != own.failed_on);
}

void NodeAvoidance::placed(const PlaceWish& wish, const std::string& node_id) {
    if (!applied_.suspects || !applied_.suspects->nodes.contains(node_id)) return;
    auto& suspect = suspects_.at(wish.group->name()).nodes.at(node_id);
    suspect.closed_until = INT64_MAX;
    suspect.occupied = true;
    work_.placer->set_avoided(node_id, true);
}

void NodeAvoidance::failed(const PlaceWish& wish) {
    if (suspects_.empty() && retries_.empty()) return;
    auto& wait = waits_.try_emplace(wish.group->name(), Wait{applied_}).first->second;
    if (wait.to_all.suspects != applied_.suspects) wait.to_all.suspects = nullptr;
    if (wait.to_all.failed_on != applied_.failed_on) wait.to_all.failed_on = nullptr;
    const auto note = [&](const NodePtr& node, int64_t until, bool occupied) {
        if (!wait.first || until < wait.until) wait = {wait.to_all, node, until, occupied};
    };
    const auto& failed_on = applied_.failed_on;
    if (failed_on && !is_closed(applied_.suspects, failed_on->id())) note(failed_on, applied_.until, false);
    if (!applied_.suspects) return;
    for (const auto& [id, suspect] : applied_.suspects->nodes)
        if (is_closed(applied_.suspects, id) && node_ready(*suspect.node))
            note(suspect.node, suspect.closed_until, suspect.occupied);
}

void NodeAvoidance::follow_up() {
    std::optional<int64_t> next;
    for (const auto& [group, wait] : waits_) {
        const auto failure = work_.failed.find(group);
        if (!wait.first || failure == work_.failed.end()) continue;
        const int64_t review = (work_.now / kAvoidanceReviewNs + 1) * kAvoidanceReviewNs;
        next = std::min({next.value_or(review), wait.until});
        if (!failure->second.quota_exhausted().empty()) continue;
        auto& shortage = *failure->second.add_shortages();
        shortage.set_what(model::kOtherNodeShortage);
        shortage.add_found(
            fmt::format("it failed on node {:?}, which {}", wait.first->name(),
                        wait.occupied ? "gets one index at a time"
                                      : "it avoids until " + format_rfc3339(wait.until / kSecond * kSecond)));
    }
    if (next) evaluate_at(work_, *next, model::kTriggerRetryFailedAlloc);
}

}  // namespace drover::server::detail
