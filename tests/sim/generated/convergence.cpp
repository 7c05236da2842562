// SPDX-License-Identifier: Apache-2.0
// The invariants that hold once all faults are repaired.
#include <ranges>

#include "model/dependencies.h"
#include "proto/cluster/health.pb.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"
#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

namespace {

bool awaits_other_job(const State& state, const model::Job& job) {
    return !dependency_hold(state, job).empty() ||
           model::indexes_awaiting_counterparts(state.summaries.get(Jobs::key(job)).get()) > 0;
}

// Returns true if a service waits for an operator, or has tasks that keep failing.
bool needs_operator(const State& state, const model::Job& job) {
    if (awaits_other_job(state, job) || version_kept_running(state, job)) return true;
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    if (deployment && deployment->job_version() == job.version() &&
        deployment->status() != model::kDeploymentSuccessful) {
        const auto& update = job.task_groups(0).update();
        if (deployment->status() != model::kDeploymentRunning ||
            (update.canary() > 0 && !update.auto_promote()))
            return true;
    }
    return job.task_groups(0).tasks(0).env().at("BROKEN") == "1";
}

bool has_failed(const Ledger& ledger, const model::Job& job) {
    return std::ranges::any_of(ledger.attempts, [&](const auto& one) {
        return one.second.job_id == job.id() &&
               (one.second.has_failed_process() || one.second.repeat_allowed);
    });
}

std::string service_difference(const Cluster& cluster, const model::Job& job) {
    std::multiset<std::string> wanted, running;
    for (const auto& group : job.task_groups())
        for (int64_t index = 0; index < group.count() && !job.stop(); ++index) {
            const auto name = fmt::format("{}.{}[{}]", job.id(), group.name(), index);
            if (job.type() == model::kJobTypeService) wanted.insert(name);
            for (const auto& client : cluster.clients)
                if (job.type() == model::kJobTypeSystem &&
                    std::ranges::count(job.constraints(), client.node().name(),
                                       &model::Constraint::r_target) == 0)
                    wanted.insert(name + "@" + client.node().name());
        }
    for (const auto& [id, attempt] : cluster.ledger.attempts)
        if (attempt.job_id == job.id() && attempt.runs("main"))
            running.insert(release_of(attempt.alloc->job()) == release_of(job) ? attempt.slot
                                                                               : "outdated " + attempt.slot);
    const bool out_of_attempts = job.type() == model::kJobTypeService && has_failed(cluster.ledger, job) &&
                                 !job.task_groups(0).reschedule_policy().unlimited();
    if (out_of_attempts ? std::ranges::includes(wanted, running) : wanted == running) return "";
    return fmt::format("{} runs [{}] instead of [{}]", job.id(), fmt::join(running, " "),
                       fmt::join(wanted, " "));
}

// An update that waits for an operator must leave as many replicas as the last stable version had, apart from
// those that have failed in a later version.
std::string shortfall_of_held_update(Cluster& cluster, const model::Job& job) {
    const auto state = cluster.state();
    const auto versions = state->job_versions(job.namespace_(), job.id());
    const auto stable = std::ranges::find_if(versions, [](const JobPtr& one) { return one->stable(); });
    if (job.type() != model::kJobTypeService || stable == versions.end() ||
        has_eval(*state, job, model::kEvalStatusBlocked) || awaits_other_job(*state, job))
        return "";
    for (const auto& group : job.task_groups()) {
        const auto* good = model::find_group(**stable, group.name());
        if (!good || good->tasks(0).env().at("BROKEN") == "1") continue;
        const auto is_out_of_attempts = [&](const JobPtr& version) {
            const auto* one = model::find_group(*version, group.name());
            return one && !one->reschedule_policy().unlimited() && has_failed(cluster.ledger, job);
        };
        if (std::ranges::any_of(versions, is_out_of_attempts)) continue;
        int64_t missing = std::min(group.count(), good->count());
        std::map<std::string, const Attempt*> latest;  // by slot
        for (const auto& [id, one] : cluster.ledger.attempts) {
            if (one.job_id != job.id() || !one.alloc || one.group().name() != group.name()) continue;
            missing -= one.runs("main") ? 1 : 0;
            if (auto& last = latest[one.slot]; !last || last->placed_at < one.placed_at) last = &one;
        }
        const auto failed = std::ranges::count_if(latest | std::views::values, [&](const Attempt* one) {
            return !one->runs() && one->has_failed_process() &&
                   one->alloc->job().version() > (*stable)->version();
        });
        if (missing > 0 && !cluster.ledger.excuses({{"missing: failed its update", missing <= failed}}))
            return fmt::format("the held update of {}.{} lacks {} replicas", job.id(), group.name(), missing);
    }
    return "";
}

bool is_excused(const State& state, const model::Job& job) {
    if (job.stop()) return false;
    if (has_eval(state, job, model::kEvalStatusBlocked)) return true;
    if (!model::runs_to_completion(job.type())) return needs_operator(state, job);
    return has_held_work(state.summary(job.namespace_(), job.id()).get()) || awaits_other_job(state, job);
}

// Returns true if the end of the allocation's `min_run_time` may still let a waiting job start.
bool may_delay_reclaim(const State& state, const Attempt& attempt, int64_t now) {
    const auto quota = state.quotas.get(namespace_of(attempt.job_id));
    return quota && now < attempt.processes.front().started_at + quota->limits(0).min_run_time();
}

// Returns true if another replica may leave its GPU or address once this one is healthy.
bool may_delay_evacuation(Cluster& cluster, const AllocRecord& record, const Attempt& attempt) {
    return !cluster.ledger.evacuated_at.empty() && !record.brief.healthy &&
           cluster.world.unix_now() < attempt.processes.front().started_at + kMinute;
}

// Returns what has not reached its final state yet, or an empty string.
std::string unsettled(Cluster& cluster) {
    const auto state = cluster.servers->state();
    if (!state) return "there is no leader";
    for (const auto& client : cluster.clients)
        if (const auto node = state->node(client.node().id());
            !client.is_healthy() || client.awaits_restart() || !node || !node_ready(*node))
            return client.node().name() + " is not ready";
    for (const auto& client : cluster.clients)
        if (client.has_unsent_reports()) return client.node().name() + " has something to report";
    for (const auto& client : cluster.clients)
        for (const auto& [id, runner] : client.runners)
            if (runner->attempt.runs() && runner->machine().wanted() != agent::Wanted::Run)
                return describe(runner->attempt) + " is stopping";
    for (const auto& [id, attempt] : cluster.ledger.attempts) {
        const auto record = state->alloc(id);
        const bool active = record && !record->brief.client_terminal;
        if (active != attempt.runs() || (active && record->brief.client_status != model::kAllocClientRunning))
            return fmt::format("{} is shown as {}", describe(attempt),
                               record ? record->brief.client_status : "removed");
        if (active && (record->brief.server_terminal || is_run(*record->job) || !attempt.runs("main") ||
                       attempt.runs("poststart")))
            return describe(attempt) + " still runs";
        if (active && attempt.fails_check()) return describe(attempt) + " is warming up";
        if (active && may_delay_reclaim(*state, attempt, cluster.world.unix_now()))
            return describe(attempt) + " is within its minimum run time";
        if (active && may_delay_evacuation(cluster, *record, attempt))
            return describe(attempt) + " is not healthy yet";
    }
    std::string found;
    state->jobs.each([&](std::string_view key, const JobPtr& job) {
        if (is_excused(*state, *job)) return (found = shortfall_of_held_update(cluster, *job)).empty();
        if (!model::runs_to_completion(job->type())) found = service_difference(cluster, *job);
        if (is_run(*job) && state->summaries.get(key)->outcome().empty())
            found = job->id() + " has no outcome";
        if (found.empty() && has_eval(*state, *job, model::kEvalStatusPending) && is_run(*job))
            found = job->id() + " is being evaluated";
        return found.empty();
    });
    return found;
}

std::vector<JobPtr> all_jobs(const Cluster& cluster) {
    std::vector<JobPtr> jobs;
    cluster.state()->jobs.each([&](std::string_view, const JobPtr& job) { jobs.push_back(job); });
    return jobs;
}

// Undoes faults, drains and pauses. Periodic jobs are stopped, because they never come to rest.
void repair(Cluster& cluster, User& user) {
    user.perform({"revive-servers"});
    for (size_t node = 0; node < cluster.clients.size(); ++node)
        for (const char* verb : {"reconnect", "boot", "undrain", "repair-volume", "repair-hardware"})
            user.perform({verb, {{"node", std::to_string(node)}}});
    for (const auto& job : all_jobs(cluster)) {
        for (const char* verb : {"resume-task", "repair-checks"}) user.perform({verb, {{"job", job->id()}}});
        if (job->has_periodic() && !job->stop()) user.perform({"stop", {{"job", job->id()}}});
    }
}

void settle(Cluster& cluster, User& user, const std::string& invariant) {
    constexpr int kRoundSeconds = 5, kSecondsMax = 3 * 3600;  // generated runs can take over an hour
    int calm = 0;
    for (int seconds = 0; seconds < kSecondsMax && calm < 3 && cluster.ledger.violation().empty();
         seconds += kRoundSeconds) {
        repair(cluster, user);
        cluster.wait(kRoundSeconds);
        calm = unsettled(cluster).empty() ? calm + 1 : 0;
    }
    cluster.ledger.check(invariant, calm > 0, unsettled(cluster));
}

// Each user is charged for exactly the allocations that they submitted and that hold resources.
void check_user_accounts(Cluster& cluster) {
    const auto state = cluster.state();
    if (!has(*state, Feature::UserAccounts)) return;
    std::map<std::pair<std::string, std::string>, int64_t> uncharged;  // by namespace and user
    state->allocs.each([&](std::string_view, const AllocPtr& record) {
        if (record->job && !record->job->submitter().empty())
            uncharged[{std::string(record->brief.ns), record->job->submitter()}] += record->rate.millicores;
    });
    for (const auto& account : state->usage_accounts.in(UsageAccounts::ByActivity, UsageAccounts::kUsers))
        uncharged[{account->namespace_(), account->user()}] -= account->millicores();
    for (const auto& [user, millicores] : uncharged)
        cluster.ledger.check("counts match", millicores == 0, "the usage of " + user.second);
}

void check_counts(Cluster& cluster) {
    check_user_accounts(cluster);
    const auto state = cluster.state();
    std::map<std::string, int64_t> running;  // by job
    std::map<std::string, int64_t> total;    // by namespace
    for (const auto& [id, attempt] : cluster.ledger.attempts) {
        const auto job = attempt.runs() ? state->job(namespace_of(attempt.job_id), attempt.job_id) : nullptr;
        if (job && job->create_index() == attempt.alloc->job().create_index()) ++running[attempt.job_id];
        const auto record = state->alloc(id);
        if (attempt.runs() || (record && held_for_replacement(*record)))
            ++total[namespace_of(attempt.job_id)];
    }
    bool all_well = true;
    for (const auto& job : all_jobs(cluster)) {
        const auto summary = state->summary(job->namespace_(), job->id());
        int64_t shown = 0;
        for (const auto& [name, group] : summary->summary())
            shown += group.running() + group.starting() + group.unknown();
        cluster.ledger.check("counts match", shown == running[job->id()], "the summary of " + job->id());
        all_well = all_well && !is_excused(*state, *job) && !has_failed(cluster.ledger, *job) &&
                   (!is_run(*job) || summary->outcome() == "succeeded");
    }
    state->namespaces.each([&](std::string_view, const auto& ns) {
        cluster.ledger.check("counts match", state->quota_use_of(ns->name()).allocs == total[ns->name()],
                             "the quota usage");
    });
    if (!all_well) return;
    cluster::ListRequest request;
    complete_request(request);
    request.mutable_query()->set_namespace_("*");
    const auto health =
        cluster.servers->call_sync<cluster::ProblemsResponse>("ClusterHealth.Problems", request);
    std::string problems;
    for (const auto& problem : health.value().list().problems())
        if (!problem.job_id().empty()) problems += problem.kind() + ": " + problem.description();
    cluster.ledger.check("health is silent", problems.empty(), problems);
}

bool is_open_to_further_nodes(const model::Job& job) {
    return job.type() == model::kJobTypeSysBatch && is_run(job) && !job.stop();
}

bool would_overlap(const State& state, const model::Job& job) {
    const auto parent = state.job(job.namespace_(), job.parent_id());
    const auto is_active = [&](const JobPtr& other) {
        return other->id() != job.id() && !has_ended(state, *other);
    };
    return parent && parent->periodic().prohibit_overlap() &&
           std::ranges::any_of(state.job_children(parent->namespace_(), parent->id()), is_active);
}

// Checks that an evaluation starts a sysbatch job on each node without a result, and on no other.
void check_further_nodes(Cluster& cluster, User& user, const model::Job& job) {
    const auto results_now = [&] {
        return RunResults(*cluster.state(), job, cluster.state()->summary(job.namespace_(), job.id()).get());
    };
    const auto before = results_now();
    const bool overlapped = would_overlap(*cluster.state(), job);
    cluster.ledger.note("evaluate job=" + job.id());
    if (!user.perform({"evaluate", {{"job", job.id()}}})) return;
    cluster.wait(1);
    const bool may_start = !overlapped && !would_overlap(*cluster.state(), job);
    const auto after = results_now();
    for (const auto& group : job.task_groups())
        for (const auto& client : cluster.clients) {
            const auto& node = client.node();
            const auto& was = before.at(group.name(), before.index_of_node(group.name(), node.id()));
            const auto& is = after.at(group.name(), after.index_of_node(group.name(), node.id()));
            const auto detail = fmt::format("{}.{} on {}", job.id(), group.name(), node.name());
            if (!was.outcome().empty() && !is_requeued(was.outcome(), group))
                cluster.ledger.check("an evaluation places nothing", is.attempts() == was.attempts(), detail);
            else if (may_start && was.attempts() == 0 && group.count() > 0 &&
                     !is_excused(*cluster.state(), job) &&
                     std::ranges::count(job.constraints(), node.name(), &model::Constraint::r_target) == 0)
                cluster.ledger.check("an evaluation reaches further nodes", is.attempts() > 0, detail);
        }
}

void check_evaluations(Cluster& cluster, User& user) {
    const auto state = cluster.state();
    const auto jobs = all_jobs(cluster);
    for (const auto& job : jobs) {
        const auto deployment = state->latest_deployment(job->namespace_(), job->id());
        // Timers and failures without reschedule attempts lead to placements by design.
        if (has_eval(*state, *job, model::kEvalStatusPending) ||
            (deployment && deployment->status() == model::kDeploymentRunning) ||
            (!is_run(*job) &&
             (!job->task_groups(0).reschedule_policy().unlimited() || needs_operator(*state, *job)) &&
             has_failed(cluster.ledger, *job)))
            return;
    }
    for (const auto& job : jobs) {
        if (is_open_to_further_nodes(*job)) continue;
        const size_t before = cluster.ledger.attempts.size();
        cluster.ledger.note("evaluate job=" + job->id());
        if (!user.perform({"evaluate", {{"job", job->id()}}})) continue;
        cluster.wait(1);
        cluster.ledger.check("an evaluation places nothing", cluster.ledger.attempts.size() == before,
                             job->id());
    }
    for (const auto& job : jobs)  // last, because these placements can affect other jobs
        if (is_open_to_further_nodes(*job)) check_further_nodes(cluster, user, *job);
}

// Of generated jobs, with their shutdown delays and kill timeouts.
constexpr int kSelfStopSecondsMax = 130;

// Returns the name of an allocation whose job was purged and submitted again, or an empty string.
std::string allocation_of_purged_job(const State& state) {
    std::string found;
    state.allocs.each([&](std::string_view, const AllocPtr& record) {
        const auto job = state.job(record->brief.ns, record->brief.job_id);
        if (job && job->create_index() != record->job->create_index() && record->brief.terminal())
            found = record->brief.name;
    });
    return found;
}

void check_resubmitted_jobs(Cluster& cluster, User& user) {
    if (allocation_of_purged_job(*cluster.state()).empty()) return;
    cluster.wait(kSelfStopSecondsMax);
    user.perform({"gc"});
    cluster.wait(1);
    const auto found = allocation_of_purged_job(*cluster.state());
    cluster.ledger.check("purging leaves nothing", found.empty(), found + " outlives its job");
}

// Collects garbage, and once more if a lost allocation has to stay for its `stop_on_client_after`.
void collect_garbage(Cluster& cluster, User& user) {
    user.perform({"gc"});
    cluster.wait(1);
    if (cluster.state()->allocs.empty()) return;
    cluster.state()->allocs.each([&](std::string_view, const AllocPtr& record) {
        const auto& attempt = cluster.ledger.attempt(*record->alloc, *record->job);
        const auto* group = model::find_group(*record->job, record->alloc.task_group());
        cluster.ledger.check("purging leaves nothing",
                             record->brief.client_status == model::kAllocClientLost &&
                                 group->disconnect().stop_on_client_after() > 0,
                             attempt.slot);
    });
    cluster.wait(kSelfStopSecondsMax);
    user.perform({"gc"});
    cluster.wait(1);
}

}  // namespace

void check_convergence(Cluster& cluster, User& user) {
    cluster.ledger.note("all faults are repaired");
    settle(cluster, user, "the cluster converges");
    if (!cluster.ledger.violation().empty()) return;
    check_counts(cluster);
    check_evaluations(cluster, user);
    check_resubmitted_jobs(cluster, user);
    cluster.ledger.note("all jobs are purged");
    for (const auto& job : all_jobs(cluster)) user.perform({"purge", {{"job", job->id()}}});
    settle(cluster, user, "purging leaves nothing");
    collect_garbage(cluster, user);
    const auto state = cluster.state();
    cluster.ledger.check(
        "purging leaves nothing", state->allocs.empty() && state->evals.empty() && state->deployments.empty(),
        fmt::format("{} allocations and {} evaluations", state->allocs.size(), state->evals.size()));
    for (const auto& client : cluster.clients)  // clients keep what a restore has removed
        cluster.ledger.check("purging leaves nothing", client.store.empty() || state->restored != 0,
                             client.node().name());
}

}  // namespace drover::server::sim::generated
