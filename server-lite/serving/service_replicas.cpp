// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/service_replicas.h"

#include "model/endings.h"
#include "model/status.h"
#include "model/wire_fields.h"
#include "server-lite/serving/serving.h"

namespace drover::server {
namespace {

std::string at_risk_key(const AllocRecord& record) {
    return pair_key(job_key(record.brief.ns, record.brief.job_id), record.brief.id);
}

bool is_unproven_successor(const AllocRecord& record) {
    return !record.brief.deployment_id.empty() && !record.brief.healthy.value_or(false) &&
           !model::wire_text(record.alloc.bytes(), model::Allocation::kPreviousAllocationFieldNumber).empty();
}

// A lower count takes effect only after the canaries of its version are promoted.
int64_t count_in_effect(const State& state, const model::Job& job, const model::TaskGroup& group) {
    int64_t count = group.count();
    const auto deployment =
        group.update().canary() > 0 ? state.latest_deployment(job.namespace_(), job.id()) : nullptr;
    if (!deployment || !deployment->task_groups().contains(group.name())) return count;
    const auto& part = deployment->task_groups().at(group.name());
    if (part.desired_canaries() == 0 || part.promoted()) return count;
    for (const auto& record : outdated_allocs(state, job))
        if (record->alloc.task_group() == group.name())
            count = std::max(count, model::find_group(*record->job, group.name())->count());
    return count;
}

}  // namespace

std::vector<ServiceReplica> replicas_of(const State& state, const model::Job& job,
                                        const model::TaskGroup& group) {
    const bool per_node = model::runs_on_every_node(job.type());
    std::vector<ServiceReplica> replicas;
    std::map<AllocPtr, int64_t> restarts;
    std::map<std::string_view, AllocPtr> newest;  // by name or node; live allocations take precedence
    int64_t missing = count_in_effect(state, job, group);
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        if (record->alloc.task_group() != group.name()) return;
        if (const int64_t at = restart_time(*record)) restarts.emplace(latest_replacement(state, record), at);
        if (!record->alloc->next_allocation().empty()) return;
        const bool extra = !per_node && record->alloc->deployment_status().canary();
        if (!record->brief.terminal()) replicas.push_back({.record = record, .extra = extra});
        if (extra) return;
        missing -= !record->brief.terminal();
        const auto rank = [](const AllocPtr& one) {
            return std::pair(!one->brief.terminal(), one->brief.create_index);
        };
        if (auto& known = newest[per_node ? record->brief.node_id : record->brief.name];
            !known || rank(known) < rank(record))
            known = record;
    });
    for (const auto& [place, record] : newest) {
        if (!record->brief.terminal() || record->job->create_index() != job.create_index() ||
            (record->brief.server_terminal && !model::lacks_successor(*record->alloc)))
            continue;
        const auto node = state.node(record->brief.node_id);
        // Closing its node must not hide that the current version has failed there.
        const bool has_failed_update = record->brief.client_status == model::kAllocClientFailed &&
                                       !record->brief.deployment_id.empty() &&
                                       !record->brief.healthy.value_or(false) &&
                                       record->job->job_modify_index() == job.job_modify_index();
        if (per_node ? node && (node_ready(*node) || has_failed_update) : missing-- > 0)
            replicas.push_back({record});
    }
    for (auto& replica : replicas)
        if (const auto found = restarts.find(replica.record); found != restarts.end())
            replica.restarted_at = found->second;
    return replicas;
}

model::Job without_counts(model::Job job) {
    for (auto& group : *job.mutable_task_groups()) {
        group.clear_count();
        if (group.has_update()) group.mutable_update()->clear_replaces_all();  // it follows from the count
    }
    return job;
}

std::vector<AllocPtr> outdated_allocs(const State& state, const model::Job& job) {
    std::vector<AllocPtr> outdated;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        if (!record->brief.terminal() && record->job &&
            record->job->job_modify_index() != job.job_modify_index())
            outdated.push_back(record);
    });
    return outdated;
}

const model::TaskGroup* group_that_is_down(const State& state, const model::Job& job) {
    if (job.stop() || model::runs_to_completion(job.type())) return nullptr;
    std::set<std::string_view> up, has_served;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        const auto name = record->alloc.task_group();
        if (up.contains(name) || !record->job) return;
        if (!record->brief.terminal() && (is_serving(state, *record) || is_paused(*record->alloc)))
            up.insert(name);
        else if (!has_served.contains(name) && record->job->create_index() == job.create_index() &&
                 record->brief.stop_reason != model::STOP_NOT_NEEDED &&
                 record->alloc->next_allocation().empty() &&
                 (record->brief.healthy.value_or(false) || served_until(state, record) != 0))
            has_served.insert(name);
    });
    // A stable version has served, even if those allocations have been garbage-collected.
    for (const auto& group : job.task_groups())
        if (group.count() > 0 && !up.contains(group.name()) &&
            (job.stable() || has_served.contains(group.name())))
            return &group;
    return nullptr;
}

bool is_failed_replica(const AllocRecord& record) {
    const auto& alloc = record.brief;
    return alloc.client_terminal && !alloc.over && !alloc.server_terminal &&
           alloc.client_status == model::kAllocClientFailed && record.job &&
           !model::runs_to_completion(record.job->type());
}

bool may_need_replacement(const AllocRecord& record) {
    return record.brief.terminal() ? is_failed_replica(record) : is_unproven_successor(record);
}

AllocPtr updated_predecessor(const State& state, const AllocRecord& record) {
    AllocPtr previous;
    for (const auto* at = &record; is_unproven_successor(*at); at = previous.get()) {
        previous = state.alloc(at->alloc->previous_allocation());
        if (!previous || previous->brief.create_index >= at->brief.create_index) return nullptr;
    }
    return previous && previous->brief.stop_reason == model::STOP_UPDATING ? previous : nullptr;
}

void index_replica_at_risk(State& state, const AllocRecord* before, const AllocRecord* after) {
    if (after && may_need_replacement(*after))
        state.at_risk_replicas.set(at_risk_key(*after), {});
    else if (before && may_need_replacement(*before))
        state.at_risk_replicas.erase(at_risk_key(*before));
}

std::vector<AllocPtr> replicas_at_risk(const State& state, const std::string& job) {
    std::vector<AllocPtr> found;
    state.at_risk_replicas.scan_prefix(job.empty() ? "" : pair_key(job, ""),
                                       [&](std::string_view key, std::monostate) {
                                           if (auto record = state.alloc(key.substr(key.rfind('\0') + 1)))
                                               found.push_back(std::move(record));
                                       });
    return found;
}

}  // namespace drover::server
