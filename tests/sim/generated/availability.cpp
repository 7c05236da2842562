// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/availability.h"

#include "base/clock.h"
#include "model/gangs.h"
#include "model/node_faults.h"
#include "tests/sim/generated/scenario.h"

namespace drover::server::sim::generated {

namespace {

constexpr int64_t kReportDelayMaxNs = 10 * kSecond;   // the servers cannot know of later events
constexpr int64_t kRequestDelayMaxNs = kSecond / 10;  // an operation begins when the servers learn of it
constexpr int64_t kEstablishedNs = 20 * kSecond;

const Process* last_main(const Attempt& attempt) {
    const auto found = std::find_if(attempt.processes.rbegin(), attempt.processes.rend(),
                                    [](const Process& one) { return one.task == "main"; });
    return found == attempt.processes.rend() ? nullptr : &*found;
}

// What the servers must know about one replica.
struct ReplicaHistory {
    bool may_serve = false;
    int64_t served_until = 0;
};

std::map<std::string, ReplicaHistory> other_replicas(const Ledger& ledger, const Attempt& stopped,
                                                     int64_t count, int64_t now) {
    std::map<std::string, ReplicaHistory> replicas;
    for (const auto& [id, other] : ledger.attempts) {
        const auto* main = last_main(other);
        if (!main || other.job_id != stopped.job_id || other.slot == stopped.slot ||
            other.alloc->task_group() != stopped.alloc->task_group())
            continue;
        auto& replica = replicas[other.slot];
        const bool taken = other.taken_at > main->started_at;
        const bool known_to_fail_check = main->running && other.fails_check() && !other.node_failed &&
                                         other.check_failed_at < now - kReportDelayMaxNs;
        replica.may_serve |= !taken && !known_to_fail_check &&
                             (main->running || other.node_failed || main->ended_at > now - kReportDelayMaxNs);
        if (known_to_fail_check && other.check_failed_at - other.check_passed_at > kEstablishedNs &&
            other.check_passed_at > main->started_at && other.index < count)
            replica.served_until = std::max(replica.served_until, other.check_failed_at - kRequestDelayMaxNs);
        const bool crashed = !main->running && !main->told_to_stop && other.was_healthy &&
                             main->ended_at - main->started_at > kEstablishedNs;
        if ((taken || crashed) && other.index < count)
            replica.served_until =
                std::max(replica.served_until, taken ? other.taken_at : main->ended_at - kRequestDelayMaxNs);
    }
    return replicas;
}

// Returns true if a drain has stopped the replica, and the servers have found no node for it.
bool is_drained_without_room(const Ledger& ledger, const std::string& slot) {
    const Attempt* last = nullptr;
    for (const auto& [id, one] : ledger.attempts)
        if (one.slot == slot && (!last || one.placed_at > last->placed_at)) last = &one;
    return last && last->drained && !last->runs();
}

int64_t memory_of(const AllocRecord& record) {
    return model::comparable(record.alloc.whole().allocated_resources()).memory_mb;
}

// Returns true for a replica that has just failed for the first time, or has failed in its job's first
// update.
bool keeps_capacity(const State& state, const AllocRecord& ended, const Attempt& attempt, int64_t now) {
    const auto job = state.job(namespace_of(attempt.job_id), attempt.job_id);
    if (ended.brief.over || !job || job->job_modify_index() != ended.job->job_modify_index()) return false;
    const auto deployment = state.latest_deployment(namespace_of(attempt.job_id), attempt.job_id);
    if (deployment && (deployment->status() == model::kDeploymentFailed ||
                       deployment->status() == model::kDeploymentPaused)) {
        const auto first = state.job_version(namespace_of(attempt.job_id), attempt.job_id, 0);
        return job->version() == 1 && deployment->job_version() == 1 && first->stable() &&
               model::find_group(*first, ended.alloc.task_group());
    }
    const auto* main = last_main(attempt);
    return main && main->exit_code == 1 && main->ended_at > now - 8 * kSecond &&
           job->type() == model::kJobTypeService && !ended.alloc->has_reschedule_tracker();
}

// Checks that a new batch allocation leaves room for such replicas.
void check_kept_capacity(Ledger& ledger, const State& state, const AllocRecord& placed) {
    const auto node = state.node(placed.brief.node_id);
    if (!node || !state.quotas.empty() || state.config().preemption_config().batch_scheduler_enabled())
        return;
    int64_t used = 0, kept = 0;
    for (const auto& other : state.node_allocs(node->id())) {
        if (other->brief.server_terminal || other->brief.create_index > placed.brief.create_index) continue;
        if (!other->brief.client_terminal)
            used += memory_of(*other);
        else if (keeps_capacity(state, *other, ledger.attempt(*other->alloc, *other->job),
                                placed.brief.create_time))
            kept += memory_of(*other);
    }
    if (kept > 0)
        ledger.check("a replica keeps its capacity", used + kept <= model::available(*node).memory_mb,
                     std::string(placed.brief.name));
}

// Checks that a version replaces few replicas until it has been healthy, whether or not they are serving.
void check_unproven_update(Ledger& ledger, const State& state, const AllocRecord& placed) {
    const auto previous = state.alloc(placed.alloc->previous_allocation());
    const auto deployment = state.deployment(placed.brief.deployment_id);
    const auto& group = *model::find_group(*placed.job, placed.alloc.task_group());
    if (!previous || previous->brief.stop_reason != model::STOP_UPDATING ||
        !previous->brief.healthy.value_or(false) || !deployment || !group.gang().empty() ||
        !deployment->task_groups().contains(group.name()))
        return;
    // A system job names the last allocation on the node, which an earlier update may have stopped.
    if (const int64_t ended = ledger.attempt(*previous->alloc, *previous->job).reported_at;
        ended != 0 && ended < placed.brief.create_time)
        return;
    auto& attempt = ledger.attempt(*placed.alloc, *placed.job);
    attempt.displaces_healthy = true;
    if (deployment->task_groups().at(group.name()).healthy_allocs() > 0) return;
    const auto is_trial = [&](const AllocPtr& other) {
        const auto& known = ledger.attempt(*other->alloc, *other->job);
        // One that was healthy before an in-place update, or predates a restore, was the trial of another
        // update.
        return known.displaces_healthy && !known.has_been_healthy && !known.node_failed &&
               other->brief.create_index > state.restored && !other->brief.server_terminal &&
               other->brief.deployment_id == deployment->id() && other->alloc.task_group() == group.name();
    };
    ledger.check("an unproven version stays within max_parallel",
                 std::ranges::count_if(state.job_allocs(namespace_of(attempt.job_id), attempt.job_id),
                                       is_trial) <= group.update().max_parallel(),
                 describe(attempt));
}

bool has_established_process(const Attempt& attempt, int64_t now) {
    const auto* main = last_main(attempt);
    return main && main->running && !main->told_to_stop && !attempt.met_shutdown &&
           main->started_at < now - kReportDelayMaxNs;
}

// Checks that of two duplicates, the one with a process is not stopped for one that has long had none.
void check_duplicate(Ledger& ledger, const State& state, const AllocRecord& stopped) {
    const auto& loser = ledger.attempt(*stopped.alloc, *stopped.job);
    const int64_t now = stopped.brief.modify_time;
    if (stopped.brief.stop_reason != model::STOP_DUPLICATE || !has_established_process(loser, now)) return;
    const auto may_run = [&](const AllocPtr& record) {
        const auto& other = ledger.attempt(*record->alloc, *record->job);
        const auto* main = last_main(other);
        return other.slot == loser.slot && other.id != loser.id && main &&
               (main->running || other.succeeded() || main->ended_at > now - kReportDelayMaxNs);
    };
    ledger.check("the duplicate with a process stays",
                 std::ranges::any_of(state.job_allocs(stopped.brief.ns, stopped.brief.job_id), may_run),
                 describe(loser));
}

// Checks that a drain which has started the replacement first keeps the old allocation until that is healthy.
void check_surge(Ledger& ledger, const State& state, const model::Job& job, const AllocRecord& stopped) {
    const auto& old = ledger.attempt(*stopped.alloc, *stopped.job);
    const auto next = state.alloc(stopped.alloc->next_allocation());
    if (!old.surges || old.node_failed || stopped.alloc->desired_transition().migrate() || !next ||
        next->brief.terminal() || !next->alloc->next_allocation().empty() ||
        next->job->job_modify_index() != job.job_modify_index() ||
        stopped.brief.stop_reason != model::STOP_MIGRATING)
        return;
    ledger.check(
        "a surge ends with a healthy replacement",
        next->brief.healthy.value_or(false) || ledger.attempt(*next->alloc, *next->job).has_been_healthy,
        describe(old));
}

// A leader's last decision can be committed long after its death. The evaluation in that entry has its time.
int64_t drain_decided_at(const State& state, const AllocRecord& before, const AllocRecord& after) {
    int64_t time = 0;
    for (const auto& eval : state.job_evals(after.brief.ns, after.brief.job_id))
        if (eval->triggered_by() == model::kTriggerNodeDrain && eval->node_id() == after.brief.node_id &&
            eval->create_index() > before.brief.modify_index)
            time = std::max(time, eval->create_time());
    return time != 0 ? time : after.brief.modify_time;
}

}  // namespace

void check_voluntary_stop(Ledger& ledger, const model::Job& job, Attempt& attempt, int64_t began, int64_t now,
                          StopKind kind) {
    const auto* main = last_main(attempt);
    if (!main || !main->running || main->told_to_stop || main->started_at > now - kReportDelayMaxNs ||
        attempt.node_failed || attempt.canary || attempt.fails_check() ||
        attempt.check_passed_at > now - kReportDelayMaxNs ||
        std::max(attempt.taken_at, attempt.restart_began_at) > main->started_at)
        return;
    const auto* group = model::find_group(job, attempt.alloc->task_group());
    if (!group || group->update().max_parallel() == 0 || model::recovers_together(job, group->name())) return;
    if (kind == StopKind::Restart && model::recovers_together(attempt.alloc->job(), group->name())) return;
    attempt.taken_at = now;
    int64_t down = 1, serving = 0;
    for (const auto& [slot, replica] : other_replicas(ledger, attempt, group->count(), now)) {
        serving += replica.may_serve;
        down += !replica.may_serve && replica.served_until >= began &&
                (kind == StopKind::Drain || !is_drained_without_room(ledger, slot));
    }
    if (job.type() == model::kJobTypeService || !ledger.nodes_have_left)
        ledger.check("stops share a budget", down <= group->update().max_parallel(), describe(attempt));
    const bool replaces_all = kind == StopKind::Update && group->update().replaces_all();
    if (group->count() > 1 && !replaces_all)
        ledger.check("the last serving replica stays", serving > 0, describe(attempt));
}

void check_restored_services(Ledger& ledger, const State& before, const State& saved, const State& after) {
    for (const auto& [id, attempt] : ledger.attempts) {
        const auto record = before.alloc(id);
        const auto job = saved.job(namespace_of(attempt.job_id), attempt.job_id);
        const auto deployment = saved.latest_deployment(namespace_of(attempt.job_id), attempt.job_id);
        if (!record || record->brief.terminal() || !job || !job->stable() || !deployment ||
            deployment->status() != model::kDeploymentSuccessful || attempt.canary || attempt.node_failed ||
            record->job->create_index() != job->create_index() ||
            record->job->job_modify_index() < job->job_modify_index())
            continue;
        if (const auto* group = model::find_group(*job, record->alloc.task_group());
            group && group->gang().empty())
            ledger.check("a restore rolls back in steps", after.alloc(id) != nullptr, describe(attempt));
    }
}

bool serves_on_gpu(const AllocRecord& record, const std::string& gpu) {
    const auto& tasks = record.alloc->allocated_resources().tasks();
    return record.job->type() == model::kJobTypeService && tasks.contains("main") &&
           std::ranges::any_of(tasks.at("main").devices(), [&](const auto& given) {
               return std::ranges::count(given.device_ids(), gpu) > 0;
           });
}

bool serves_at_lost_address(const model::Node& node, const model::Job& job, const model::Allocation& alloc) {
    if (!node.attributes().contains(model::kEvacuatedAddresses)) return false;
    const auto lost = split(node.attributes().at(model::kEvacuatedAddresses), ',');
    return !model::runs_to_completion(job.type()) &&
           std::ranges::any_of(alloc.allocated_resources().shared().ports(), [&](const auto& port) {
               return std::ranges::count(lost, port.host_ip()) > 0;
           });
}

bool is_on_evacuated_gpu(const State& state, const AllocRecord& record) {
    const auto node = state.node(record.brief.node_id);
    return node && node->attributes().contains(model::kEvacuatedDevices) &&
           serves_on_gpu(record, node->attributes().at(model::kEvacuatedDevices));
}

void check_availability(Ledger& ledger, const State& state, const AllocRecord* before,
                        const AllocRecord& after) {
    const auto job = state.job(after.brief.ns, after.brief.job_id);
    if (!job || job->stop()) return;
    if (!before && job->type() == model::kJobTypeBatch && after.brief.create_index > state.restored)
        check_kept_capacity(ledger, state, after);
    if (!before && after.brief.create_index > state.restored) check_unproven_update(ledger, state, after);
    auto& attempt = ledger.attempt(*after.alloc, *after.job);
    attempt.was_healthy = after.brief.healthy.value_or(false);
    attempt.has_been_healthy |= attempt.was_healthy;
    attempt.stopped_as_duplicate = after.brief.stop_reason == model::STOP_DUPLICATE;
    attempt.drained = after.brief.stop_reason == model::STOP_MIGRATING;
    if (before && !before->brief.server_terminal && after.brief.server_terminal) {
        check_duplicate(ledger, state, after);
        check_surge(ledger, state, *job, after);
    }
    if (!before || before->brief.terminal() || before->alloc->desired_transition().migrate() ||
        model::runs_to_completion(job->type()))
        return;
    if (const auto next = state.alloc(after.alloc->next_allocation());
        after.brief.stop_reason == model::STOP_UPDATING) {
        ledger.check("an update replaces what it stops",
                     next || !job->task_groups(0).gang().empty() || after.brief.client_terminal ||
                         job->task_groups(0).update().max_parallel() == 0,
                     describe(attempt));
        if (!next) return;
        const auto deployment = state.deployment(next->brief.deployment_id);
        const int64_t now = next->brief.create_time;
        return check_voluntary_stop(ledger, *next->job, attempt, deployment ? deployment->create_time() : now,
                                    now, StopKind::Update);
    }
    // A drain that reaches its deadline ends in the same log entry.
    if (const auto node = state.node(after.brief.node_id);
        after.alloc->desired_transition().migrate() && !attempt.stopped_by_hand && node &&
        node->has_drain_strategy() && job->job_modify_index() < after.brief.modify_index)
        check_voluntary_stop(ledger, *job, attempt, node->drain_strategy().started_at(),
                             drain_decided_at(state, *before, after), StopKind::Drain);
    else if (after.alloc->desired_transition().migrate() && !attempt.stopped_by_hand &&
             (is_on_evacuated_gpu(state, after) ||
              (node && serves_at_lost_address(*node, *after.job, *after.alloc))) &&
             node_ready(*node) && job->job_modify_index() < after.brief.modify_index)
        check_voluntary_stop(ledger, *job, attempt,
                             std::max(node->status_updated_at() * kSecond, ledger.evacuated_at[node->name()]),
                             drain_decided_at(state, *before, after), StopKind::Drain);
}

}  // namespace drover::server::sim::generated
