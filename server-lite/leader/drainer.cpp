// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/drainer.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/clock_skew.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/scheduler/drain_plan.h"
#include "server-lite/serving/drains.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

// The longest wait before one of the allocation's tasks is signalled.
int64_t shutdown_delay_of(const AllocRecord& record) {
    const auto* group = record.job ? model::find_group(*record.job, record.alloc.task_group()) : nullptr;
    if (!group) return 0;
    int64_t longest = group->shutdown_delay();
    for (const auto& task : group->tasks()) longest = std::max(longest, task.shutdown_delay());
    return longest;
}
// When what is left leaves all the same; 0: never. Through a part of its time the server may have been away
// or slept, and nothing could move: then the clients have the time to report that they always have, if the
// drain has as much.
int64_t deadline(const Term& term, SuspendDetector& awake, const model::DrainStrategy& strategy) {
    const int64_t now = term.replica().runtime.unix_now(), since = term.steady_since();
    const int64_t length = strategy.deadline();
    int64_t due = strategy.force_deadline();
    if (length <= 0) return std::min(due, now);
    if (waits_for_nodes(*term.replica().store.snapshot())) return now + std::max(length, kSecond);
    // With a wrong or stepped clock, the drain's age is unknown, so it gets its whole time again.
    if (model::is_in_future(due - length, now)) return since + length;
    if (const auto age = awake.step_age()) due = std::max(due, now - *age + length);
    return std::max(due, since + std::min(length, term.replica().config.failover_heartbeat_ttl()));
}

bool has_work_to_move(const model::Node& node) {
    return node.has_drain_strategy() || asks_for_evacuation(node);
}

// Replicas may have started or failed while there was no leader, so a new one first lets the clients report.
bool awaits_client_reports(const Term& term, const model::DrainStrategy& strategy) {
    constexpr int64_t kReportsNs = 10 * kSecond;
    const int64_t since = term.steady_since(), length = strategy.deadline();
    return strategy.started_at() < since && term.replica().runtime.unix_now() - since <
                                                (length > 0 ? std::min(kReportsNs, length / 4) : kReportsNs);
}
}  // namespace

void Drainer::begin(const State& state) {
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (has_work_to_move(*node)) term_.post([this, id = node->id()] { look(id); });
    });
}

void Drainer::changed(const Effects& effects) {
    for (const auto& id : effects.nodes)
        if (const auto node = effects.state->node(id); node && has_work_to_move(*node))
            term_.post([this, id] { look(id); });
}

void Drainer::look(const std::string& node_id) {
    std::lock_guard lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto node = state->node(node_id);
    if (!node || !node->has_drain_strategy()) {
        ending_.erase(node_id);
        if (node && has_work_to_move(*node) && move_some(node_id))
            return arm(node_id, replica_.runtime.unix_now() + kSecond);
        if (auto timer = timers_.find(node_id); timer != timers_.end()) {
            term_.cancel(timer->second.id);
            timers_.erase(timer);
        }
        return;
    }
    const auto& strategy = node->drain_strategy();
    if (auto ending = ending_.find(node_id);
        ending != ending_.end() && ending->second == strategy.started_at())
        return;
    bool left = false;
    for (const auto& record : state->node_allocs(node_id))
        left |= !model::client_terminal(*record->alloc) && !drains_last(*record);
    const int64_t end = deadline(term_, awake_, strategy);
    const bool late = end > 0 && end <= replica_.runtime.unix_now();
    if (left && !late) {
        const int64_t soon = replica_.runtime.unix_now() + kSecond;
        arm(node_id, move_some(node_id) && (end <= 0 || soon < end) ? soon : end);
        return;
    }
    ending_[node_id] = strategy.started_at();
    cmd::Command command;
    auto& drain = *command.mutable_node_drain();
    drain.set_node_id(node_id);
    drain.set_completed(true);
    drain.set_decided_at(state->index);
    drain.mutable_event()->set_message("Node drain complete");
    drain.mutable_event()->set_subsystem("Drain");
    drain.mutable_event()->set_timestamp(replica_.runtime.unix_now());
    if (late) (*drain.mutable_event()->mutable_details())["deadline_reached"] = "true";
    const bool may_hurry = end > 0 && has(*state, Feature::UrgentStop);
    for (const auto& record : state->node_allocs(node_id)) {  // system jobs after all others
        if (drains_last(*record) && strategy.ignore_system_jobs()) continue;
        if (stays_on_node(*record->alloc)) drain.add_migrate(record->alloc->id());
        const bool overdue = late || shutdown_delay_of(*record) > end - replica_.runtime.unix_now();
        if (may_hurry && overdue && !record->brief.client_terminal) drain.add_overdue(record->alloc->id());
    }
    for (auto& eval : node_evals(replica_.runtime, *state, *node, model::kTriggerNodeDrain))
        *drain.add_evals() = std::move(eval);
    term_.propose_with_retry(std::move(command), "end drain", [this, node_id] {
        {
            std::lock_guard lock(mutex_);
            ending_.erase(node_id);
        }
        look(node_id);
    });
}

// Tells what may move now to do so. Whether to look again soon: something waits for its turn, or may not be
// written.
bool Drainer::move_some(const std::string& node_id) {
    if (moving_) return true;
    const auto state = replica_.store.snapshot();  // has what was moved last
    const auto node = state->node(node_id);
    if (!node) return false;
    const bool drains = node->has_drain_strategy();
    if ((drains ? drainable_allocs(*state, node_id) : allocs_to_evacuate(*state, *node)).empty())
        return false;
    if (awaits_client_reports(term_, node->drain_strategy())) return true;
    cmd::Command command;
    auto& move = *command.mutable_alloc_transition();
    std::set<JobId> jobs;
    if (has(*state, Feature::StopBudget)) move.set_decided_at(state->index);
    for (const auto& record :
         (drains ? next_to_drain : next_to_evacuate)(*state, *node, replica_.runtime.unix_now())) {
        const auto& alloc = *record->alloc;
        auto& transition = (*move.mutable_transitions())[alloc.id()];
        if (drains && should_surge(*state, *node, record, replica_.runtime.unix_now()))
            transition.set_replace_first(true);
        else
            transition.set_migrate(true);
        if (!jobs.insert({alloc.namespace_(), alloc.job_id()}).second) continue;
        const auto job = state->job(alloc.namespace_(), alloc.job_id());
        *move.add_evals() = new_eval(replica_.runtime, job ? *job : *record->job, model::kTriggerNodeDrain);
        move.mutable_evals()->rbegin()->set_node_id(node_id);
    }
    if (move.transitions().empty()) return true;
    moving_ = true;
    term_.propose(std::move(command), [this, node_id](Result<uint64_t> index) {
        moving_ = false;
        if (!index && index.error().code() != Code::Cancelled && index.error().code() != Code::Aborted)
            log::error("server.drain", "failed to move allocations off a draining node, trying again",
                       {{"node_id", node_id}, {"error", index.error().message()}});
    });
    return true;
}

void Drainer::arm(const std::string& node_id, int64_t at) {
    Timer& timer = timers_[node_id];
    if (timer.at == at) return;
    if (timer.id != 0) term_.cancel(timer.id);
    timer = {0, at};
    if (at <= 0) return;
    timer.id = term_.after(at - replica_.runtime.unix_now(), [this, node_id, at] {
        {
            std::lock_guard lock(mutex_);
            if (auto timer = timers_.find(node_id); timer != timers_.end() && timer->second.at == at)
                timers_.erase(timer);
        }
        look(node_id);
    });
}

}  // namespace drover::server
