// SPDX-License-Identifier: Apache-2.0
#include "model/dependencies.h"
#include "model/node_faults.h"
#include "model/runs.h"
#include "proto/cluster/runs.pb.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/restore.h"
#include "tests/sim/generated/availability.h"
#include "tests/sim/generated/cluster.h"
#include "tests/sim/generated/deployments.h"
#include "tests/sim/generated/faulty_nodes.h"
#include "tests/sim/generated/gang_peers.h"

namespace drover::server::sim::generated {

namespace {

// Returns the memory of a service that needs nothing else, or 0.
int64_t plain_service_memory(const model::Job& job) {
    const auto& group = job.task_groups(0);
    const auto& resources = group.tasks(0).resources();
    const bool plain = job.type() == model::kJobTypeService && job.version() == 0 &&
                       job.task_groups_size() == 1 && group.gang().empty() && group.networks().empty() &&
                       group.volumes().empty() && group.constraints().empty() &&
                       resources.devices().empty() && resources.cores() == 0;
    return plain ? resources.memory_mb() + int64_t{10} * group.tasks_size() : 0;
}

// Returns true if the job has had an allocation on a node that has not reported since the restore. New
// servers do not wait for a node that the snapshot lacks or shows as unreachable.
bool lacks_report_since_restore(const Ledger& ledger, const State& state, const model::Job& job) {
    return state.restored != 0 && std::ranges::any_of(ledger.attempts, [&](const auto& entry) {
               const auto& attempt = entry.second;
               if (attempt.job_id != job.id() || !attempt.alloc || !attempt.abandoned ||
                   state.alloc(attempt.id))
                   return false;
               const auto node = state.node(attempt.alloc->node_id());
               return !node || node->restore().reported_index() != state.restored;
           });
}

void check_deployment(Ledger& ledger, const State& state, const model::Job& job) {
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    if (!deployment || deployment->status() != model::kDeploymentSuccessful ||
        job.type() != model::kJobTypeService || deployment->job_version() != job.version())
        return;
    const bool has_run = std::ranges::any_of(ledger.attempts, [&](const auto& entry) {
        const auto& attempt = entry.second;
        return attempt.job_id == job.id() && !attempt.processes.empty() &&
               release_of(attempt.alloc->job()) == release_of(job);
    });
    for (const auto& [name, group] : deployment->task_groups())  // an operator can declare health by hand
        ledger.check(
            "a successful deployment has run",
            has_run || group.placed_allocs() == 0 || group.healthy_allocs() + group.unhealthy_allocs() > 0,
            job.id());
}

void check_waiting_service(Ledger& ledger, const State& state, const model::Job& job) {
    if (job.type() != model::kJobTypeService || job.stop() ||
        model::dependencies_status(state.summary(job.namespace_(), job.id()).get()) !=
            model::kDependencyWaiting)
        return;
    ledger.check("a waiting job is not dead", job.status() != model::kJobStatusDead, job.id());
}

// `previous` is the state of the allocation's predecessor before the placement, or null.
void check_predecessor(Ledger& ledger, const AllocRecord& placed, const AllocRecord* previous) {
    if (!previous || !previous->brief.terminal() || model::runs_on_every_node(placed.job->type())) return;
    ledger.check("a purged job's work is not replaced",
                 previous->job->create_index() == placed.job->create_index(), std::string(placed.brief.name));
}

}  // namespace

void Observer::observe() {
    cluster_.gpu_checks.observe();
    const auto state = cluster_.servers->state();
    if (!state) return;
    for (const auto& [id, since] : forgotten_since_)
        cluster_.ledger.check("waiting work is scheduled", cluster_.world.mono_now() < since + 10 * kSecond,
                              id);
    const bool changed = !last_ || last_->index != state->index;
    if (cluster_.world.mono_now() >= problems_checked_ + (changed ? 5 : 50) * kSecond) check_problem_index();
    maintenance_.observe(cluster_, last_.get(), *state);
    if (!changed) return;
    if (last_) check_failed_deployments(cluster_.ledger, *last_, *state);
    observe_allocs(*state);
    const bool nodes_changed = !last_ || state->table(TableId::Nodes) != last_->table(TableId::Nodes);
    std::erase_if(forgotten_since_,
                  [&](const auto& one) { return !state->job(namespace_of(one.first), one.first); });
    state->jobs.each([&](std::string_view key, const JobPtr& job) {
        cluster_.ledger.intents[job->id()];
        if (job->run_number() != 0) check_run_numbers(*job);
        check_deployment(cluster_.ledger, *state, *job);
        check_waiting_service(cluster_.ledger, *state, *job);
        if (is_run(*job)) check_interrupted_gang(cluster_.ledger, *state, *job);
        if (is_run(*job) && (nodes_changed || forgotten_since_.contains(job->id()) ||
                             state->summaries.get(key) != last_->summaries.get(key)))
            observe_run(*state, *job);
    });
    last_ = state;
}

void Observer::check_problem_index() {
    const auto text = [](const std::shared_ptr<const JobProblems>& problems) {
        std::string out;
        for (const auto& list : *problems)
            for (const auto& one : *list)
                out += fmt::format("[{} {} {} {}]", one.subject(), one.kind(), one.severity(),
                                   one.description());
        return out;
    };
    problems_checked_ = cluster_.world.mono_now();
    const auto* store = cluster_.servers->leader_store();
    const int64_t now = cluster_.world.unix_now();
    const auto found = text(problems_[store].update(store->take_changed_jobs(), now));
    const auto expected = text(JobProblemIndex().update({store->snapshot(), std::nullopt}, now));
    cluster_.ledger.check("health equals a full scan", found == expected, found + ", expected " + expected);
}

void Observer::observe_allocs(const State& state) {
    auto& ledger = cluster_.ledger;
    std::set<std::string_view> given_up;  // a node can leave and return between two observations
    state.allocs.each([&](std::string_view id, const AllocPtr& record) {
        const auto before = last_ ? last_->alloc(id) : nullptr;
        if (before == record && !is_on_evacuated_gpu(state, *record)) return;
        const auto& alloc = *record->alloc;
        auto& attempt = ledger.attempt(alloc, *record->job);
        const auto& status = alloc.client_status();
        attempt.unreachable |= status == model::kAllocClientLost || status == model::kAllocClientUnknown ||
                               !alloc.alloc_states().empty();
        attempt.node_failed |= attempt.unreachable;
        attempt.surges |= alloc.desired_transition().replace_first();
        if (before && before->brief.stop_reason != model::STOP_NODE_LOST &&
            record->brief.stop_reason == model::STOP_NODE_LOST)
            given_up.insert(record->brief.node_id);
        attempt.released |= attempt.unreachable && alloc.desired_transition().migrate() &&
                            (!before || !before->brief.server_terminal);
        const auto node = state.node(alloc.node_id());
        const bool drained = alloc.desired_transition().migrate() || (node && node->has_drain_strategy());
        attempt.stop_allowed |= (drained && !before) || alloc.desired_status() == model::kAllocDesiredEvict;
        attempt.stop_allowed |= is_on_evacuated_gpu(state, *record);
        for (const auto& client : cluster_.clients)  // the servers may place work before they learn of it
            attempt.stop_allowed |= client.node().id() == alloc.node_id() &&
                                    client.node().attributes().contains(model::kEvacuatedDevices) &&
                                    serves_on_gpu(*record, "gpu-0");
        if (record->brief.client_terminal && status != model::kAllocClientLost && attempt.reported_at == 0)
            attempt.reported_at = alloc.modify_time();
        if (!before || before->brief.client_status != status ||
            before->brief.alloc_modify_index != alloc.alloc_modify_index())
            ledger.note(fmt::format("    servers: {} v{} after {:.4} {} {} {}", describe(attempt),
                                    record->job->version(), alloc.previous_allocation(), status,
                                    alloc.desired_status(), alloc.desired_description()));
        if (const auto eval = state.eval(alloc.eval_id()); !before && node && eval &&
                                                           eval->create_index() > node->modify_index() &&
                                                           alloc.create_index() > eval->create_index()) {
            ledger.check("nothing is placed while a check fails", !model::closing_condition(*node),
                         describe(attempt));
            for (const auto& [block, volume] : alloc.volumes())
                ledger.check("nothing is placed on an unavailable volume",
                             model::volume_fault(*node, volume.id()).empty(), describe(attempt));
        }
        if (!before && last_) check_priority(state, *record);
        if (!before && last_) check_avoidance(ledger, *last_, state, *record);
        if (!before) check_gang_restart(ledger, state, *record);
        if (!before && last_)
            check_predecessor(ledger, *record, last_->alloc(alloc.previous_allocation()).get());
        check_availability(ledger, state, before.get(), *record);
    });
    for (const auto& client : cluster_.clients) {
        if (!is_cut_off(state.node(client.node().id()).get()) && !given_up.contains(client.node().id()))
            continue;
        for (auto& [id, attempt] : ledger.attempts) {
            if (attempt.node != client.node().name()) continue;
            attempt.node_failed = true;
            attempt.unreachable |= attempt.reported_at == 0;
        }
    }
}

void Observer::check_priority(const State& state, const AllocRecord& placed) {
    const int64_t memory = plain_service_memory(*placed.job);
    const auto eval = last_->eval(placed.brief.eval_id);
    if (memory == 0 || !eval || eval->status() != model::kEvalStatusBlocked ||
        state.restored != last_->restored)
        return;
    // A stopping predecessor's quota is not free, but its replacement may share it.
    const auto previous = last_->alloc(placed.alloc->previous_allocation());
    const bool shares_quota = previous && !previous->brief.client_terminal;
    if (shares_quota && !eval->quota_limit_reached().empty()) return;
    const auto quota = state.quotas.get("team");
    const auto stopping = state.alloc(placed.alloc->previous_allocation());
    // A rival that lacked quota may since have been evaluated again, and now lack room.
    const auto lacked_quota = [&](int64_t needed) {
        return quota && shares_quota && stopping &&
               stopping->brief.modify_index > placed.brief.create_index &&
               state.quota_use_of("default").sum.memory_mb + needed >
                   quota->limits(0).region_limit().memory_mb();
    };
    const auto awaits_quota = [](const EvalPtr& one) {
        return one->status() == model::kEvalStatusBlocked && !one->quota_limit_reached().empty();
    };
    state.jobs.each([&](std::string_view, const JobPtr& rival) {
        const int64_t needed = plain_service_memory(*rival);
        if (rival->priority() <= placed.job->priority() || needed == 0 || needed > memory ||
            lacked_quota(needed) || !has_eval(*last_, *rival, model::kEvalStatusBlocked) ||
            (shares_quota &&
             std::ranges::any_of(state.job_evals(rival->namespace_(), rival->id()), awaits_quota)))
            return;
        cluster_.ledger.check("freed capacity goes by priority",
                              !has_eval(state, *rival, model::kEvalStatusBlocked),
                              placed.job->id() + " overtakes " + rival->id());
    });
}

void Observer::observe_run(const State& state, const model::Job& job) {
    auto& ledger = cluster_.ledger;
    cluster::RunGetRequest request;
    request.set_job_id(job.id());
    complete_request(request);
    const auto response = cluster_.servers->call_sync<cluster::RunGetResponse>("Runs.Get", request);
    if (!response || !response->has_run()) return;
    if (const auto now = cluster_.state(); now->index != state.index)
        observe_allocs(*now);  // the call takes time
    const auto& run = response->run();
    const auto& intent = ledger.intents[job.id()];
    // Returns true for a new outcome.
    const auto track = [&](const std::string& name, const std::string& status, const auto& may_change) {
        auto& seen = outcomes_[name];
        if (!seen.status.empty() && model::is_outcome(seen.status))
            ledger.check("outcomes are final", seen.status == status || may_change(seen.index),
                         fmt::format("{} was {}, and is {}", name, seen.status, status));
        if (seen.status == status) return false;
        ledger.note(fmt::format("    run: {} is {}", name, status));
        // Until the nodes have reported, an outcome is only what the restored snapshot knew.
        const bool is_provisional = waits_for_nodes(state) || lacks_report_since_restore(ledger, state, job);
        seen = {status, is_provisional ? state.restored - 1 : state.index};
        return model::is_outcome(status);
    };
    track(job.id(), run.status(), [&](uint64_t since) { return intent.reopen.granted_after(since); });
    const bool per_node = model::runs_on_every_node(job.type());
    for (const auto& range : run.indexes())
        for (int64_t index = range.first(); index <= range.last() && (run.ended() || !run.gang()); ++index) {
            const auto name = fmt::format("{}.{}[{}]", job.id(), range.group(), index);
            const auto reopened = [&](uint64_t since) {
                // Retrying some indexes of a skipped run cancels the others.
                const bool left_out =
                    outcomes_[name].status == model::kRunSkipped && range.status() == model::kRunCancelled;
                return run.gang() || left_out ? intent.reopen.granted_after(since)
                                              : intent.reopen.granted_after(since, range.group(), index);
            };
            if (track(name, range.status(), reopened) && (!per_node || !range.node_name().empty()))
                check_index(
                    job, range,
                    per_node ? fmt::format("{}.{}[0]@{}", job.id(), range.group(), range.node_name()) : name);
        }
    const bool nodes_ready = std::ranges::all_of(cluster_.clients, [&](const Client& client) {
        const auto node = state.node(client.node().id());
        return node && node_ready(*node) && client.is_healthy();
    });
    if (nodes_ready && run.counts().contains("waiting") && job.dependencies().empty() && job.version() == 0 &&
        !run.gang() && !job.task_groups(0).has_max_concurrent() &&
        !has_eval(state, job, model::kEvalStatusPending) && !has_eval(state, job, model::kEvalStatusBlocked))
        forgotten_since_.try_emplace(job.id(), cluster_.world.mono_now());
    else
        forgotten_since_.erase(job.id());
}

void Observer::check_index(const model::Job& job, const model::RunIndex& range, const std::string& slot) {
    auto& ledger = cluster_.ledger;
    const auto& gang = job.task_groups(0).gang();
    bool succeeded = false, failed = false, must_succeed = false;
    for (const auto& [id, attempt] : ledger.attempts) {
        if (!attempt.alloc || attempt.job_id != job.id()) continue;
        failed |= (attempt.slot == slot || !gang.empty()) && attempt.has_failed_process();
        if (attempt.slot != slot) continue;
        succeeded |=
            attempt.succeeded() && (job.stop() || release_of(attempt.alloc->job()) == release_of(job));
        must_succeed |= !attempt.unreachable && ledger.success_binds(attempt);
    }

    const auto& status = range.status();
    const bool agrees =
        status == model::kRunSucceeded ? succeeded : !must_succeed && (status != model::kRunFailed || failed);
    ledger.check("outcomes match what ran", agrees, slot + " is " + status);
    check_excuses(ledger, job, slot, status);
}

}  // namespace drover::server::sim::generated
