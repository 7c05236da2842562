// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/deployment_watcher.h"

#include "base/clock.h"
#include "model/clock_skew.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/diagnosis/stop_waits.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/serving/canaries.h"
#include "server-lite/serving/capacity_wait.h"
#include "server-lite/serving/service_replicas.h"
#include "server-lite/serving/serving.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr int64_t kBudgetPollNs = kSecond;

// The count has those too that were healthy and then moved or were lost: their successors have yet to become
// so.
bool group_done(const State& state, const model::Deployment& deployment, const std::string& name,
                const model::DeploymentState& group) {
    if (group.healthy_allocs() < wanted_healthy(group)) return false;
    const auto allocs = state.job_allocs(deployment.namespace_(), deployment.job_id());
    return std::none_of(allocs.begin(), allocs.end(), [&](const AllocPtr& record) {
        const auto& alloc = *record->alloc;
        const bool awaits_replacement = alloc.client_status() == model::kAllocClientFailed &&
                                        !model::server_terminal(alloc) && alloc.next_allocation().empty();
        return alloc.deployment_id() == deployment.id() && alloc.task_group() == name &&
               (!model::terminal(alloc) || awaits_replacement) && !alloc.deployment_status().healthy();
    });
}

// Whether there is nothing left to ask anybody: all groups with canaries promote them by themselves, and can.
bool promotes_itself(const State& state, const model::Deployment& deployment) {
    bool any = false;
    for (const auto& [name, group] : deployment.task_groups()) {
        if (!awaits_promotion(group)) continue;
        if (!group.auto_promote() || healthy_canaries(state, deployment, name) < group.desired_canaries())
            return false;
        any = true;
    }
    return any && deployment.status() == model::kDeploymentRunning;
}

// No policy will replace it, whether it has ended or goes on restarting its tasks: waiting for the progress
// deadline would change nothing.
bool attempts_used_up(const model::Job& job, model::Allocation alloc, int64_t now) {
    const auto* group = model::find_group(job, alloc.task_group());
    alloc.set_client_status(std::string(model::kAllocClientFailed));
    return group && !reschedule_time(alloc, *group, now);
}

// Returns a failed image pull that the running deployment waits for, or null.
RowPtr<Prefetches> failed_prefetch(const State& state, const model::Deployment& deployment) {
    if (deployment.status() != model::kDeploymentRunning) return nullptr;
    for (auto& request :
         state.prefetches.in(Prefetches::ByJob, job_key(deployment.namespace_(), deployment.job_id())))
        if (request->status() == model::Prefetch::FAILED &&
            request->job_modify_index() == deployment.job_spec_modify_index() &&
            deployment.task_groups().contains(request->replacement().task_group()))
            return request;
    return nullptr;
}

// The newest stable version before this one.
JobPtr stable_version(const State& state, const model::Deployment& deployment) {
    for (const auto& job : state.job_versions(deployment.namespace_(), deployment.job_id()))
        if (job->stable() && job->version() != deployment.job_version()) return job;
    return nullptr;
}

// Returns true if the group's tasks have been healthy, in this deployment or in a version with other counts.
bool is_proven(const State& state, const model::Deployment& deployment, const std::string& name) {
    if (deployment.task_groups().at(name).healthy_allocs() > 0) return true;
    const auto job = state.job(deployment.namespace_(), deployment.job_id());
    const auto good = job ? Fallback(state, job).good_version(name) : nullptr;
    return good && !model::spec_changed(without_counts(*good), without_counts(*job));
}

// Returns true if the update has stopped allocations of the group or made their checks fail, none is serving,
// and a revert can end that.
bool has_caused_outage(const State& state, const model::Deployment& deployment, const std::string& name) {
    if (!deployment.task_groups().at(name).auto_revert() || !stable_version(state, deployment)) return false;
    if (waits_for_nodes(state)) return false;  // after a restore, it is not known yet what serves
    bool has_stopped = false, fails_after_update_in_place = false;
    for (const auto& record : state.job_allocs(deployment.namespace_(), deployment.job_id())) {
        if (record->alloc.task_group() != name) continue;
        if (is_serving(state, *record)) return false;
        if (record->brief.deployment_id != deployment.id()) continue;
        has_stopped |= updated_predecessor(state, *record) != nullptr;
        fails_after_update_in_place |=
            record->brief.create_index < deployment.create_index() && has_failing_check(*record);
    }
    return has_stopped || (fails_after_update_in_place && !is_proven(state, deployment, name));
}

// Returns true if the progress deadline counts for the group. It begins with the first placement, or before
// that if the group has allocations to replace. A job that only waits for its first capacity must not fail.
bool awaits_progress(const State& state, const model::Deployment& deployment, const std::string& name,
                     const model::DeploymentState& group, int64_t now) {
    if (group_done(state, deployment, name, group) && !update_outlook(state, deployment, name, now).refusal)
        return false;
    if (group.require_progress_by() > 0) return true;
    if (group.progress_deadline() <= 0 || deployment.status() != model::kDeploymentRunning) return false;
    const auto job = state.job(deployment.namespace_(), deployment.job_id());
    if (!job || !Fallback(state, job).good_version(name)) return false;
    return std::ranges::any_of(state.job_allocs(job->namespace_(), job->id()), [&](const AllocPtr& record) {
        return record->alloc.task_group() == name && !is_leftover(*record, *job) &&
               (!record->brief.terminal() || lacks_successor(*record->alloc));
    });
}

// Until when the group must have made progress. What its last step became while the server was away or slept,
// the clients are only about to tell, and the next step has the time that each has.
int64_t deadline(const Term& term, int64_t awake, const model::Deployment& deployment,
                 const model::DeploymentState& group) {
    const int64_t length = group.progress_deadline();
    const int64_t due =
        group.require_progress_by() > 0 ? group.require_progress_by() : deployment.modify_time() + length;
    const int64_t now = term.replica().runtime.unix_now(), since = term.steady_since();
    const int64_t failover = term.replica().config.failover_heartbeat_ttl();
    if (const auto state = term.replica().store.snapshot();
        waits_for_nodes(*state) && deployment.create_index() < state->restored)
        return now + std::max(failover, length);
    // Progress does not move a deadline that a wrong clock has set too late, so count from the last change.
    if (model::is_in_future(due - length, now))
        return std::max(since, deployment.modify_time() <= now ? deployment.modify_time() : 0) + length;
    if (due - length < awake)
        return std::max(awake + std::max(failover, length), since + std::min(failover, length));
    return std::max(due, since + std::min(failover, length));
}

// Returns the stable version with the counts that were set by scaling during the failed update.
model::Job rollback_of(const State& state, const model::Job& failed, const model::Job& stable) {
    const bool only_scales = !model::spec_changed(without_counts(stable), without_counts(failed));
    return only_scales ? stable : with_later_scaling(state, stable);
}

}  // namespace

void DeploymentWatcher::begin(const State& state) {
    state.deployments.each([&](std::string_view, const DeploymentPtr& deployment) {
        if (model::deployment_active(deployment->status()))
            term_.post([this, id = deployment->id()] { look(id); });
    });
}

void DeploymentWatcher::changed(const Effects& effects) {
    for (const auto& id : effects.deployments) term_.post([this, id] { look(id); });
}

void DeploymentWatcher::look(const std::string& deployment_id) {
    std::lock_guard lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto deployment = state->deployment(deployment_id);
    if (!deployment || !model::deployment_active(deployment->status())) return forget(deployment_id);
    auto& seen = seen_[deployment_id];
    if (seen.failing) return;
    const auto job = state->job(deployment->namespace_(), deployment->job_id());
    if (!job) return;
    if (const auto pull = failed_prefetch(*state, *deployment)) {
        seen.failing = true;
        return fail(*state, *deployment,
                    fmt::format("Failed to pull an image on node {}: {}", pull->replacement().node_name(),
                                pull->error()),
                    pull->replacement().task_group());
    }

    int64_t healthy = 0, unhealthy = 0;
    for (const auto& [name, group] : deployment->task_groups()) {
        healthy += group.healthy_allocs();
        unhealthy += group.unhealthy_allocs();
    }
    cmd::Command command;
    auto& update = *command.mutable_deployment_update();
    if (unhealthy > 0)
        for (const auto& record : state->job_allocs(deployment->namespace_(), deployment->job_id())) {
            const auto& alloc = *record->alloc;
            if (alloc.deployment_id() != deployment_id || !alloc.deployment_status().has_healthy() ||
                alloc.deployment_status().healthy() || seen.rescheduled.contains(alloc.id()))
                continue;
            const auto group = deployment->task_groups().find(alloc.task_group());
            if (group != deployment->task_groups().end() &&
                (group->second.progress_deadline() == 0 ||
                 has_caused_outage(*state, *deployment, group->first) ||
                 attempts_used_up(*job, alloc, replica_.runtime.unix_now()))) {
                seen.failing = true;
                return fail(*state, *deployment, "Failed due to unhealthy allocations", group->first);
            }
            seen.rescheduled.insert(alloc.id());
            update.add_reschedule(alloc.id());
        }
    if (healthy != seen.healthy || update.reschedule_size() > 0) {
        const bool worth = healthy > std::max<int64_t>(0, seen.healthy) || update.reschedule_size() > 0;
        seen.healthy = healthy;
        if (worth) {
            *update.mutable_eval() = deployment_eval(replica_.runtime, *job, *deployment);
            write(std::move(command), "advance deployment", deployment_id);
        }
    }
    if (!seen.promoting && is_of_version(*deployment, *version_to_run(*state, job)) &&
        promotes_itself(*state, *deployment)) {
        seen.promoting = true;
        cmd::Command promote;
        auto& promotion = *promote.mutable_deployment_promotion();
        promotion.set_deployment_id(deployment_id);
        *promotion.mutable_eval() = deployment_eval(replica_.runtime, *job, *deployment);
        write(std::move(promote), "promote canaries", deployment_id);
    }
    arm(*state, *deployment, seen);
    if (watched_.insert(deployment_id).second)
        term_.after(kBudgetPollNs, [this, deployment_id] { watch_budget(deployment_id); });
}

void DeploymentWatcher::watch_budget(const std::string& id) {
    const std::lock_guard lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto deployment = state->deployment(id);
    const auto job = deployment ? state->job(deployment->namespace_(), deployment->job_id()) : nullptr;
    const auto seen = seen_.find(id);
    if (!job || seen == seen_.end() || outdated_allocs(*state, *job).empty())
        return static_cast<void>(watched_.erase(id));
    term_.after(kBudgetPollNs, [this, id] { watch_budget(id); });
    if (awaits_scheduling(*state, *job)) return;
    // An update that fits nowhere is evaluated only once for each step.
    std::map<std::string, int64_t> steps;
    for (const auto& [name, group] : deployment->task_groups())
        if (update_outlook(*state, *deployment, name, replica_.runtime.unix_now()).may_proceed)
            steps[name] = group.placed_allocs();
    if (std::ranges::includes(std::exchange(seen->second.offered_steps, steps), steps)) return;
    cmd::Command command;
    *command.mutable_deployment_update()->mutable_eval() =
        deployment_eval(replica_.runtime, *job, *deployment);
    write(std::move(command), "advance deployment", id);
}

int64_t DeploymentWatcher::due_at(const State& state, const model::Deployment& deployment,
                                  const std::string& name, Seen& seen) {
    const auto& group = deployment.task_groups().at(name);
    const int64_t now = replica_.runtime.unix_now();
    if (!awaits_progress(state, deployment, name, group, now)) return INT64_MAX;
    // The deadline begins again when a wait for capacity ends. Nothing reports the end, which may be no more
    // than the start of an image pull, so the first look that finds it counts.
    auto& wait = seen.capacity_waits[name];
    const bool waits = waits_only_for_capacity(state, deployment, name) &&
                       is_proven(state, deployment, name) &&
                       !update_outlook(state, deployment, name, now).refusal;
    if (std::exchange(wait.lasts, waits) || waits) wait.seen_at = now;
    const int64_t due = deadline(term_, awake_.since(), deployment, group);
    if (wait.seen_at == 0 || wait.seen_at > now) return due;
    const int64_t length = std::clamp(group.progress_deadline(), kSecond, INT64_MAX - 1 - now);
    return std::max(due, wait.seen_at + length);
}

void DeploymentWatcher::arm(const State& state, const model::Deployment& deployment, Seen& seen) {
    int64_t due = INT64_MAX;
    for (const auto& [name, group] : deployment.task_groups())
        due = std::min(due, due_at(state, deployment, name, seen));
    if (seen.timer != 0) term_.cancel(seen.timer);
    seen.timer = 0;
    if (due == INT64_MAX || deployment.status() == model::kDeploymentPaused) return;
    const int64_t left = due - replica_.runtime.unix_now();
    seen.timer = term_.after(std::max<int64_t>(0, left), [this, id = deployment.id()] { overdue(id); });
}

void DeploymentWatcher::overdue(const std::string& id) {
    std::lock_guard lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto deployment = state->deployment(id);
    auto found = seen_.find(id);
    if (!deployment || found == seen_.end() || found->second.failing ||
        !model::deployment_active(deployment->status()) || deployment->status() == model::kDeploymentPaused)
        return;
    for (const auto& [name, group] : deployment->task_groups())
        if (due_at(*state, *deployment, name, found->second) <= replica_.runtime.unix_now()) {
            found->second.failing = true;
            return fail(*state, *deployment, "Failed due to progress deadline", name);
        }
    arm(*state, *deployment, found->second);
}

cmd::DeploymentUpdate failure_of(const Replica& replica, const State& state,
                                 const model::Deployment& deployment, std::string description,
                                 std::string_view of_group) {
    const auto job = state.job(deployment.namespace_(), deployment.job_id());
    bool revert = false;
    for (const auto& [name, group] : deployment.task_groups())
        revert |= group.auto_revert() && (of_group.empty() || of_group == name);
    cmd::DeploymentUpdate update;
    // Only what failed is rolled back: a version registered since then is the user's answer to it.
    if (revert && job && job->version() == deployment.job_version()) {
        const auto stable = stable_version(state, deployment);
        if (!stable) {
            description += " - no stable job version to auto revert to";
        } else if (!model::spec_changed(*stable, *job)) {
            description += fmt::format(
                " - not rolling back to stable job version {} as current job has same specification",
                stable->version());
        } else if (const auto allowed = admission::recheck(state, *stable); !allowed) {
            description += fmt::format(" - not rolling back to stable job version {}: {}", stable->version(),
                                       allowed.error().message());
        } else {
            description += fmt::format(" - rolling back to job version {}", stable->version());
            *update.mutable_revert()->mutable_job() = rollback_of(state, *job, *stable);
            if (const auto submission = state.submission(job->namespace_(), job->id(), stable->version()))
                *update.mutable_revert()->mutable_submission() = *submission;
            update.mutable_revert()->set_versions_kept(
                static_cast<uint32_t>(replica.config.job_tracked_versions()));
            update.mutable_revert()->set_enforce_index(true);
            update.mutable_revert()->set_job_modify_index(job->job_modify_index());
        }
    }
    update.mutable_update()->set_deployment_id(deployment.id());
    update.mutable_update()->set_status(std::string(model::kDeploymentFailed));
    update.mutable_update()->set_description(std::move(description));
    if (job) *update.mutable_eval() = deployment_eval(replica.runtime, *job, deployment);
    return update;
}

void DeploymentWatcher::fail(const State& state, const model::Deployment& deployment, std::string description,
                             std::string_view group) {
    cmd::Command command;
    *command.mutable_deployment_update() =
        failure_of(replica_, state, deployment, std::move(description), group);
    write(std::move(command), "fail deployment", deployment.id());
}

// What was not written is not done: it is seen anew.
void DeploymentWatcher::write(cmd::Command command, std::string_view what, const std::string& deployment_id) {
    term_.propose_with_retry(std::move(command), what, [this, deployment_id] {
        {
            std::lock_guard lock(mutex_);
            forget(deployment_id);
        }
        look(deployment_id);
    });
}

void DeploymentWatcher::forget(const std::string& deployment_id) {
    const auto seen = seen_.find(deployment_id);
    if (seen == seen_.end()) return;
    if (seen->second.timer != 0) term_.cancel(seen->second.timer);
    seen_.erase(seen);
}

}  // namespace drover::server
