// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/stop_budget.h"

#include "model/endings.h"
#include "model/gangs.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/serving/canaries.h"
#include "server-lite/serving/drains.h"
#include "server-lite/serving/serving.h"
#include "server-lite/serving/surge.h"

namespace drover::server {
namespace {

constexpr int64_t kNoStopLimit = INT64_MAX;

// A gang that recovers together is a single replica. Until an update has made it one, its allocations serve
// separately.
bool stops_as_one(const State& state, const model::Job& job, const model::TaskGroup& group,
                  StopOperation::Kind kind) {
    if (!model::recovers_together(job, group.name())) return false;
    const auto is_separate = [&](const AllocPtr& record) {
        return !record->brief.terminal() && record->alloc.task_group() == group.name() &&
               !model::recovers_together(*record->job, group.name());
    };
    return kind == StopOperation::Update ||
           std::ranges::none_of(state.job_allocs(job.namespace_(), job.id()), is_separate);
}

int64_t stop_limit(const State& state, const model::Job& job, const model::TaskGroup& group,
                   StopOperation::Kind kind) {
    if (model::runs_to_completion(job.type()) || stops_as_one(state, job, group, kind)) return kNoStopLimit;
    if (kind == StopOperation::Drain)
        return group.has_migrate() ? group.migrate().max_parallel() : kNoStopLimit;
    if (group.update().max_parallel() > 0) return group.update().max_parallel();
    return kind == StopOperation::Restart ? 1 : kNoStopLimit;
}

// Returns true if a task is paused, restarting, failed or not started yet. It may be the one that serves.
bool has_task_down(const AllocRecord& record) {
    const auto& states = record.alloc->task_states();
    const auto is_pending = [&](const model::Task& task) {
        const auto found = states.find(task.name());
        return task.lifecycle().hook().empty() && found != states.end() &&
               found->second.state() == model::kTaskStatePending;
    };
    return is_paused(*record.alloc) || awaits_restart(record) ||
           std::ranges::any_of(model::find_group(*record.job, record.alloc.task_group())->tasks(),
                               is_pending) ||
           std::ranges::any_of(states, [](const auto& task) { return task.second.failed(); });
}

// Returns true for a replacement whose client has yet to report whether it is healthy.
bool is_untried_replacement(const AllocRecord& record) {
    if (record.brief.terminal() || record.brief.healthy ||
        record.brief.client_status == model::kAllocClientUnknown ||
        record.alloc->previous_allocation().empty() || started_after_failure(*record.alloc))
        return false;
    const auto& group = *model::find_group(*record.job, record.alloc.task_group());
    return record.brief.deployment_id.empty() ? group.has_migrate()
                                              : group.update().health_check() != "manual";
}

// Returns true if a deployment has found the allocation unhealthy, or has placed it and got no verdict. An
// in-place update also clears the verdict, but such an allocation is older than its job version.
bool lacks_proof_of_health(const AllocRecord& record) {
    const auto& alloc = record.brief;
    if (alloc.healthy.has_value()) return !alloc.healthy.value_or(false);
    return !alloc.deployment_id.empty() && alloc.create_index > record.job->job_modify_index();
}

}  // namespace

std::string describe(const StopRefusal& refusal) {
    const auto& alloc = refusal.awaited.record->brief;
    if (refusal.cause == StopRefusal::LastServing) return "no other allocation is serving reliably";
    if (refusal.cause == StopRefusal::AwaitsDrainedNode)
        return fmt::format(
            "it would stop the last serving allocation until drained node {:?} is eligible again",
            refusal.awaited.record->alloc->node_name());
    if (refusal.cause == StopRefusal::Unhealthy)
        return fmt::format("allocation {:.8} is unhealthy", alloc.id);
    return fmt::format("allocation {:.8} {}, and max_parallel is used up", alloc.id,
                       alloc.terminal()                    ? "has no replacement yet"
                       : refusal.awaited.restarted_at != 0 ? "has not recovered from its restart"
                                                           : "is not healthy yet");
}

StopBudget::StopBudget(const State& state, const model::Job& job, const model::TaskGroup& group,
                       StopOperation operation, const std::set<std::string_view>& leaving)
    : state_(state), operation_(operation), limit_(stop_limit(state, job, group, operation.kind)) {
    if (limit_ == kNoStopLimit) return;
    auto replicas = replicas_of(state, job, group);
    std::erase_if(replicas, [&](const auto& one) { return leaving.contains(one.record->brief.id); });
    // Operations that overlap count from the beginning of the earliest.
    int64_t& began = operation_.began;
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    const bool deploys = deployment && model::deployment_active(deployment->status()) &&
                         deployment->job_version() == job.version() &&
                         deployment->task_groups().contains(group.name());
    if (deploys) began = std::min(began, deployment->create_time());
    for (const auto& replica : replicas) {
        if (replica.restarted_at != 0) began = std::min(began, replica.restarted_at);
        if (const auto node = state.node(replica.record->brief.node_id); node && node->has_drain_strategy())
            began = std::min(began, node->drain_strategy().started_at());
    }
    for (const auto& replica : replicas) add(replica, group, deploys ? deployment->id() : "");
    std::erase_if(unavailable_,
                  [this](std::string_view id) { return failed_before_restart(replicas_.at(id)); });
    if (operation.kind == StopOperation::Update && group.gang().empty()) limit_unproven(job, group);
    if (operation.kind == StopOperation::Restart) limit_unproven_restart();
    const bool replaces_all =
        operation.kind == StopOperation::Update && group.update().replaces_all() && limit_ >= group.count();
    keeps_one_ = !operation.overdue && !replaces_all &&
                 (model::runs_on_every_node(job.type()) ? std::ssize(replicas) : group.count()) > 1;
}

void StopBudget::add(const ServiceReplica& replica, const model::TaskGroup& group,
                     std::string_view deployment_id) {
    const auto& record = *replica.record;
    const auto id = record.brief.id;
    replicas_.emplace(id, replica);
    if (replica.restarted_at != 0) unavailable_.insert(id);
    if (replica.restarted_at != 0 || replica.extra || operation_.overdue) return;

    const bool serving = is_serving(state_, record);
    const bool deploying = !deployment_id.empty() && record.brief.deployment_id == deployment_id &&
                           !record.brief.healthy.value_or(false);
    const bool untried = deploying || is_untried_replacement(record);
    const bool steady = serving && !(started_after_failure(*record.alloc) &&
                                     min_uptime(*record.alloc, operation_.now) < settle_time(group));
    if (serving) serving_.insert(id);
    if (steady && !has_task_down(record)) intact_.insert(id);
    if (intact_.contains(id) && !untried) proven_.insert(id);
    if (deploying && record.brief.healthy.has_value()) unhealthy_ = replica;

    // Those that are to be drained must not wait for each other.
    if (serving && operation_.kind == StopOperation::Drain &&
        state_.node(record.brief.node_id)->has_drain_strategy())
        return;
    // Those that were added and have yet to serve, and those that a drain has left without a node, are
    // already missing.
    const bool is_added =
        !serving && record.alloc->previous_allocation().empty() && served_until(state_, replica.record) == 0;
    if (operation_.kind == StopOperation::Restart && is_added) return;
    if (operation_.kind != StopOperation::Drain && is_drained_without_room(state_, record)) return;
    if (untried || (!steady && served_until(state_, replica.record) >= operation_.began))
        unavailable_.insert(id);
}

// Returns true if the replica had failed its checks while others served, even before its restart. Its failure
// says nothing about the new data, and must not keep a rotated secret from the others.
bool StopBudget::failed_before_restart(const ServiceReplica& replica) const {
    const auto is_as_before_restart = [&](const AllocRecord& record) {
        return record.brief.serving && record.brief.create_time < replica.restarted_at &&
               serving_of(state_, record).since() < replica.restarted_at;
    };
    // A replacement that warms up beside its restarted predecessor has no restart time of its own.
    return restart_time(*replica.record) != 0 && is_as_before_restart(*replica.record) &&
           serving_of(state_, *replica.record).state() < model::Serving::PARTLY_UP &&
           std::ranges::any_of(
               serving_, [&](std::string_view id) { return is_as_before_restart(*replicas_.at(id).record); });
}

// Replicas that are not serving may recover by themselves, as after a restart of their database. Replacing
// them all with a version that has never worked would make the outage permanent.
void StopBudget::limit_unproven(const model::Job& job, const model::TaskGroup& group) {
    std::string_view deployment_id;
    const auto deployment = state_.latest_deployment(job.namespace_(), job.id());
    if (deployment && deployment->job_version() == job.version() &&
        deployment->job_create_index() == job.create_index()) {
        deployment_id = deployment->id();
        const auto part = deployment->task_groups().find(group.name());
        if (deployment->status() == model::kDeploymentSuccessful ||
            (part != deployment->task_groups().end() &&
             (part->second.healthy_allocs() > 0 || awaits_promotion(part->second))))
            return;
    }
    limits_unproven_ = true;
    for (const auto& [id, replica] : replicas_) {
        const auto& record = *replica.record;
        if (replica.extra || record.brief.deployment_id.empty() ||
            record.alloc->previous_allocation().empty())
            continue;
        // Scaling during an update creates a version that continues it.
        const auto is_taken_over = [&] {
            if (!lacks_proof_of_health(record)) return false;
            if (!record.brief.terminal())
                return model::group_update(*record.job, job, group.name()) == model::GroupUpdate::InPlace;
            return is_failed_replica(record) &&
                   !model::spec_changed(without_counts(*record.job), without_counts(job));
        };
        if (record.brief.deployment_id == deployment_id || is_taken_over()) unproven_.insert(id);
    }
}

// The same holds for a restart with new data, until one replica has recovered from it. Older clients do not
// report since when they serve, so their failing replicas are not limited.
void StopBudget::limit_unproven_restart() {
    limits_unproven_ = std::ranges::none_of(intact_, [&](std::string_view id) {
        const auto serving = serving_of(state_, *replicas_.at(id).record);
        return std::min(serving.since(), serving.started_at()) > operation_.began;
    });
    for (const auto& [id, replica] : replicas_)
        if (replica.restarted_at != 0) unproven_.insert(id);
}

int64_t StopBudget::remaining_unproven(const AllocRecord& record) const {
    if (!limits_unproven_) return kNoStopLimit;
    if (operation_.kind == StopOperation::Restart)
        return is_free(record) && record.brief.serving && !unproven_.contains(record.brief.id)
                   ? limit_ - std::ssize(unproven_)
                   : kNoStopLimit;
    return lacks_proof_of_health(record) ? kNoStopLimit : limit_ - std::ssize(unproven_);
}

bool StopBudget::is_free(const AllocRecord& record) const {
    // After a restore, the node is about to report it. A drain need not wait for an unreachable node.
    const bool may_serve_unseen =
        !record.brief.terminal() && (model::awaits_missing_node(*record.alloc) ||
                                     (record.brief.client_status == model::kAllocClientUnknown &&
                                      operation_.kind != StopOperation::Drain));
    return !may_serve_unseen && !is_serving(state_, record);
}

std::optional<StopRefusal> StopBudget::check(const AllocRecord& record) const {
    // An allocation whose replacement has started beside it still serves for their replica.
    const bool has_successor = operation_.kind == StopOperation::Restart && has_surged(*record.alloc);
    const auto own =
        replicas_.find(has_successor ? latest_replacement(state_, state_.alloc(record.brief.id))->brief.id
                                     : record.brief.id);
    if (unhealthy_ && operation_.kind == StopOperation::Update)
        return StopRefusal{StopRefusal::Unhealthy, *unhealthy_};
    if (remaining_unproven(record) <= 0)
        return StopRefusal{StopRefusal::BudgetUsed, replicas_.at(*unproven_.begin())};
    if (own == replicas_.end() || is_free(record)) return {};
    const auto id = own->first;
    const auto others_in = [&](const auto& set) { return std::ssize(set) - (set.contains(id) ? 1 : 0); };
    const auto refuse = [&](StopRefusal::Cause cause) {
        for (const auto other : unavailable_)
            if (other != id) return StopRefusal{cause, replicas_.at(other)};
        for (const auto& [other, replica] : replicas_)
            if (other != id) return StopRefusal{cause, replica};
        return StopRefusal{cause, own->second};
    };
    if (others_in(unavailable_) >= limit_) return refuse(StopRefusal::BudgetUsed);
    // The one that remains must serve at least as reliably.
    const auto& peers = proven_.contains(id) ? proven_ : intact_.contains(id) ? intact_ : serving_;
    if (!keeps_one_ || own->second.extra || others_in(peers) > 0) return {};
    const auto has_node = [&](const auto& other) {
        return other.first != id && !is_drained_without_room(state_, *other.second.record);
    };
    const bool awaits_node = replicas_.size() > 1 && std::ranges::none_of(replicas_, has_node);
    return refuse(awaits_node ? StopRefusal::AwaitsDrainedNode : StopRefusal::LastServing);
}

void StopBudget::take(const AllocRecord& record) {
    if (!replicas_.contains(record.brief.id)) return;
    unavailable_.insert(record.brief.id);
    unproven_.insert(record.brief.id);
    serving_.erase(record.brief.id);
    intact_.erase(record.brief.id);
    proven_.erase(record.brief.id);
}

void StopBudget::sort(std::vector<AllocPtr>& records) const {
    std::ranges::stable_sort(records, {}, [&](const AllocPtr& one) {
        const auto id = one->brief.id;
        const bool may_recover = limits_unproven_ && !serving_.contains(id) && !lacks_proof_of_health(*one);
        return std::tuple(serving_.contains(id), may_recover, !unavailable_.contains(id),
                          proven_.contains(id));
    });
}

bool awaits_scheduling(const State& state, const model::Job& job) {
    return std::ranges::any_of(state.job_evals(job.namespace_(), job.id()), [](const EvalPtr& eval) {
        return eval->status() == model::kEvalStatusPending && eval->wait_until() == 0;
    });
}

bool budget_unchanged_since(const State& state, const model::Job& job, uint64_t index) {
    if (awaits_scheduling(state, job) && !outdated_allocs(state, job).empty()) return false;
    return std::ranges::none_of(state.job_allocs(job.namespace_(), job.id()), [&](const AllocPtr& record) {
        return record->brief.modify_index > index &&
               (record->brief.terminal() || restart_time(*record) != 0 ||
                record->alloc->desired_transition().migrate());
    });
}

}  // namespace drover::server
