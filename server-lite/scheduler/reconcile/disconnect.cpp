// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/disconnect.h"

#include "base/clock.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/serving/surge.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {

constexpr int64_t kKillTimeoutMin = 5 * kSecond;

const model::TaskGroup& own_group(const AllocRecord& record) {
    const auto* group = model::find_group(*record.job, record.alloc->task_group());
    return group ? *group : model::TaskGroup::default_instance();
}

// Returns how long a client that is cut off needs to stop the group's tasks, or 0 if it leaves them running.
int64_t self_stop_duration(const model::TaskGroup& group) {
    if (group.disconnect().stop_on_client_after() == 0) return 0;
    int64_t leader = 0, others = 0, sidecars = 0;  // they stop one after the other
    for (const auto& task : group.tasks()) {
        auto& stage = task.leader() ? leader : task.lifecycle().sidecar() ? sidecars : others;
        stage = std::max({stage, kKillTimeoutMin, task.kill_timeout() + task.shutdown_delay()});
    }
    return group.disconnect().stop_on_client_after() + group.shutdown_delay() + leader + others + sidecars;
}

std::optional<double> chosen_score(const model::Allocation& alloc) {
    auto metric = alloc.metrics();
    unpack_scores(metric);
    for (const auto& score : metric.score_meta_data())
        if (score.node_id() == alloc.node_id()) return score.norm_score();
    return std::nullopt;
}

// Returns the start time of the leader task, or else of the earliest main task. 0 if none has started.
int64_t running_since(const AllocRecord& record) {
    int64_t first = 0;
    for (const auto& task : own_group(record).tasks()) {
        const auto state = record.alloc->task_states().find(task.name());
        const int64_t at = state == record.alloc->task_states().end() ? 0 : state->second.started_at();
        if (task.leader()) return at;
        if (task.lifecycle().hook().empty() && at != 0 && (first == 0 || at < first)) first = at;
    }
    return first;
}

bool has_main_process(const AllocRecord& record) {
    const auto& states = record.alloc->task_states();
    const auto runs = [&](const model::Task& task) {
        const auto found = states.find(task.name());
        return task.lifecycle().hook().empty() &&
               (found == states.end() || found->second.state() == model::kTaskStateRunning);
    };
    return record.brief.client_status == model::kAllocClientRunning &&
           record.brief.serving != model::Serving::NO_PROCESS &&
           std::ranges::any_of(own_group(record).tasks(), runs);
}

}  // namespace

bool is_unknown(const model::Allocation& alloc) {
    return alloc.client_status() == model::kAllocClientUnknown;
}

int64_t disconnected_since(const model::Allocation& alloc, int64_t now) {
    if (!is_unknown(alloc) && alloc.client_status() != model::kAllocClientLost) return now;
    return alloc.alloc_states().empty() ? 0 : alloc.alloc_states().rbegin()->time();
}

std::optional<int64_t> disconnect_deadline(const AllocRecord& record, int64_t now) {
    if (is_irreplaceable(record)) return std::nullopt;
    return disconnected_since(*record.alloc, now) + own_group(record).disconnect().lost_after();
}

bool survives_disconnect(const AllocRecord& record, const model::Node* node, int64_t now) {
    const auto& alloc = *record.alloc;
    if (node && is_irreplaceable(record)) return true;  // even a pending one may have started
    const bool may_run = alloc.client_status() == model::kAllocClientRunning || is_unknown(alloc) ||
                         (alloc.client_status() == model::kAllocClientPending &&
                          own_group(record).disconnect().wait_until_lost());
    if (!node || !may_run) return false;
    const auto end = disconnect_deadline(record, now);
    return !end || (node->status() != model::kNodeStatusDown && *end > now);
}

int64_t given_up_at(const AllocRecord& record, const model::Node& silent) {
    return silent.status_updated_at() * kSecond + own_group(record).disconnect().lost_after();
}

bool stop_awaits_node(const AllocRecord& record, const model::Node* node, int64_t now) {
    const auto& block = own_group(record).disconnect();
    if (!block.wait_until_lost() || record.brief.client_terminal || !node ||
        node->status() == model::kNodeStatusDown || record.alloc->desired_transition().force_stop())
        return false;
    return !is_cut_off(node) || given_up_at(record, *node) > now;
}

bool awaits_reconnect(const State& state, const model::Node& node, int64_t now) {
    return std::ranges::any_of(state.node_allocs(node.id()), [&](const AllocPtr& record) {
        if (record->brief.client_terminal) return false;
        if (record->brief.server_terminal) return stop_awaits_node(*record, &node, now);
        const int64_t wait = own_group(*record).disconnect().lost_after();
        return disconnected_since(*record->alloc, now) + wait > now;
    });
}

int64_t stopped_by_client_at(const AllocRecord& record, int64_t now) {
    // Any other status of an allocation that has been given up comes from its client, which is therefore
    // back.
    if (record.brief.terminal() && record.brief.client_status != model::kAllocClientLost) return 0;
    const int64_t duration = self_stop_duration(own_group(record));
    return duration == 0 ? 0 : disconnected_since(*record.alloc, now) + duration;
}

bool delays_successor(const State& state, const AllocRecord& record, int64_t now) {
    if (record.brief.client_terminal) return stopped_by_client_at(record, now) > now;
    const auto node = state.node(record.brief.node_id);
    if (!node || !record.brief.server_terminal) return false;
    if (!is_cut_off(node.get()) || must_confirm_stop(record) || stop_awaits_node(record, node.get(), now))
        return true;
    const int64_t duration = self_stop_duration(own_group(record));
    return duration > 0 && (node->status_updated_at() + 1) * kSecond + duration > now;
}

bool original_wins(const AllocRecord& original, const AllocRecord& replacement, const Fallback& fallback) {
    if (has_main_process(original) != has_main_process(replacement)) return has_main_process(original);
    if (fallback.withholds(*original.job) != fallback.withholds(*replacement.job))
        return fallback.withholds(*replacement.job) || replacement.brief.client_terminal;
    if (replacement.job->job_modify_index() > original.job->job_modify_index()) return false;
    if (replacement.alloc->client_status() == model::kAllocClientFailed) return true;
    const auto& rule = own_group(original).disconnect().reconcile();
    if (rule == "keep_original") return true;
    if (rule == "keep_replacement") return false;
    if (rule == "longest_running") {
        const int64_t old = running_since(original), fresh = running_since(replacement);
        if (old != 0 || fresh != 0) return fresh == 0 || (old != 0 && old <= fresh);
    }
    const auto old = chosen_score(original.alloc.whole()), fresh = chosen_score(replacement.alloc.whole());
    return !(fresh && (!old || *fresh > *old));
}

bool has_failed_since_return(const model::Allocation& alloc) {
    return !alloc.alloc_states().empty() && alloc.client_status() == model::kAllocClientFailed &&
           !model::server_terminal(alloc) && alloc.next_allocation().empty();
}

bool supersedes(const model::Allocation& other, const model::Allocation& failed) {
    return !model::server_terminal(other) && other.create_index() > failed.create_index() &&
           other.next_allocation().empty() &&
           other.deployment_status().canary() == failed.deployment_status().canary();
}

bool is_out_of_contact(const State& state, const model::Allocation& alloc) {
    return is_unknown(alloc) || is_cut_off(state.node(alloc.node_id()).get());
}

bool competes(const State& state, const model::Allocation& other, const model::Allocation& back) {
    if (model::server_terminal(other) || has_surged(other) ||
        other.deployment_status().canary() != back.deployment_status().canary())
        return false;
    if (!model::client_terminal(other)) return !is_out_of_contact(state, other);
    return other.next_allocation().empty() && other.create_index() > back.create_index() &&
           other.client_status() == model::kAllocClientFailed;
}

}  // namespace drover::server
