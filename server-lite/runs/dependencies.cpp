// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/dependencies.h"

#include <deque>

#include "model/dependencies.h"
#include "model/job_compare.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/awaited_job.h"
#include "server-lite/runs/runs.h"
#include "server-lite/serving/service_replicas.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

std::string dependent_key(const JobId& awaited, std::string_view dependent) {
    return pair_key(job_key(awaited.first, awaited.second), dependent);
}

bool only_launches_children(const model::Job& job) {
    return model::is_periodic(job) || model::is_parameterized(job);
}

// Searches breadth-first for a path from the job's dependencies back to the job.
Status check_acyclic(const State& state, const model::Job& job) {
    std::map<std::string_view, std::string_view> reached_from;
    std::deque<const model::Job*> open = {&job};
    for (; !open.empty() && !reached_from.contains(job.id()); open.pop_front())
        for (const auto& dependency : open.front()->dependencies())
            if (reached_from.emplace(dependency.job_id(), open.front()->id()).second)
                if (const auto next = state.job(job.namespace_(), dependency.job_id()))
                    open.push_back(next.get());
    if (!reached_from.contains(job.id())) return {};
    std::deque<std::string_view> cycle = {job.id()};
    do cycle.push_front(reached_from.at(cycle.front()));
    while (cycle.front() != job.id());
    return make_error(Code::InvalidArgument, "dependencies form a cycle: {}; remove one of them",
                      fmt::join(cycle, " -> "));
}

Result<model::DependencyStatus> initial_status(AwaitedJob awaited, const model::Job& job,
                                               const model::JobDependency& dependency, int64_t now) {
    DROVER_CHECK(awaited.check(dependency));
    model::DependencyStatus status;
    status.set_job_id(dependency.job_id());
    status.set_after(dependency.after());
    if (dependency.has_index()) status.set_index(dependency.index());
    status.set_paired(dependency.paired());
    status.set_unless_skipped(dependency.unless_skipped());
    status.set_status(std::string(model::kDependencyWaiting));
    if (std::vector<int64_t> skipped; !dependency.paired()) awaited.resolve(job, status, now, skipped);
    for (int64_t index = 0; dependency.paired() && index < job.task_groups(0).count(); ++index)
        status.add_waiting_indexes(index);
    return status;
}

Result<model::DependencyStatus> evaluate_dependency(const State& state, const model::Job& job,
                                                    const model::JobDependency& dependency, int64_t now) {
    const auto& id = dependency.job_id();
    const auto other = state.job(job.namespace_(), id);
    if (const auto record = other ? nullptr : latest_run_record(state, job.namespace_(), id))
        return initial_status({state, *record}, job, dependency, now);
    if (!other)
        return make_error(
            Code::InvalidArgument,
            "job {:?} depends on job {:?}, which does not exist in namespace {:?}: submit that job first",
            job.id(), id, job.namespace_());
    if (!model::runs_to_completion(other->type()))
        return make_error(Code::InvalidArgument,
                          "job {:?} depends on {} job {:?}, which never ends: name a batch or sysbatch job",
                          job.id(), other->type(), id);
    if (only_launches_children(*other))
        return make_error(Code::InvalidArgument,
                          "job {:?} depends on {} job {:?}, which never ends: name one of its child jobs",
                          job.id(), model::is_periodic(*other) ? "periodic" : "parameterized", id);
    const JobId awaited = {job.namespace_(), id};
    const auto summary = state.summary(job.namespace_(), id);
    return initial_status({state, awaited, summary.get(), job_outcome(state, awaited, summary.get())}, job,
                          dependency, now);
}

// Makes a singleton wait for all earlier runs of its name and owner, since any of them may be cancelled.
Status add_namesakes(const State& state, const model::Job& job,
                     std::vector<model::DependencyStatus>& statuses) {
    constexpr size_t kNamesakesMax = 1000;
    if (!job.singleton() || only_launches_children(job)) return {};
    const auto existing = state.job(job.namespace_(), job.id());
    const bool is_running = existing && state.job_of_live_alloc(job.namespace_(), job.id());
    if (is_running && existing->singleton() && existing->name() == job.name()) return {};
    const size_t named_dependencies = statuses.size();
    state.jobs.scan_prefix(pair_key(job.namespace_(), ""), [&](std::string_view, const JobPtr& other) {
        const bool is_earlier = !existing || other->create_index() < existing->create_index();
        if (other->name() != job.name() || !is_earlier || other->submitter() != job.submitter() ||
            other->owner_identity() != job.owner_identity() || !is_run(*other) || has_ended(state, *other))
            return;
        auto& status = statuses.emplace_back();
        status.set_job_id(other->id());
        status.set_after(std::string(model::kAfterAny));
        status.set_status(std::string(model::kDependencyWaiting));
    });
    if (is_running && statuses.size() > named_dependencies)
        return make_error(Code::InvalidArgument,
                          "job {:?} is already running, so it cannot wait for job {:?}: stop it first",
                          job.id(), statuses.back().job_id());
    if (statuses.size() <= kNamesakesMax) return {};
    return make_error(Code::ResourceExhausted,
                      "singleton {:?} would wait for {} runs, expected at most {}: submit it later",
                      job.name(), statuses.size(), kNamesakesMax);
}

// Returns the service's versions that have got past their dependencies or stopped it, newest first.
std::vector<JobPtr> deployed_versions(const State& state, const model::Job& job) {
    if (job.type() != model::kJobTypeService) return {};
    std::set<uint64_t> used;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job),
                         [&](const AllocPtr& record) { used.insert(record->job->job_modify_index()); });
    for (const auto& deployment : state.job_deployments(job.namespace_(), job.id()))
        used.insert(deployment->job_spec_modify_index());
    auto versions = state.job_versions(job.namespace_(), job.id());
    std::erase_if(versions, [&](const JobPtr& one) {
        return !one->stop() && !one->stable() && !used.contains(one->job_modify_index());
    });
    return versions;
}

bool is_same_release(model::Job a, model::Job b) {
    for (auto* job : {&a, &b}) {
        job->clear_stop();
        job->clear_dispatch_idempotency_token();  // empty in a submitted job, and absent in a reverted one
    }
    return !model::spec_changed(without_counts(std::move(a)), without_counts(std::move(b)));
}

// Returns true if the job only scales, starts or reverts to a version that has been deployed.
bool was_deployed(const State& state, const model::Job& job) {
    return std::ranges::any_of(deployed_versions(state, job), [&](const JobPtr& version) {
        return !version->stop() && is_same_release(*version, job);
    });
}

std::string unmet_dependencies(const State& state, const model::Job& job) {
    if (!model::has_dependencies(job) || job.stop()) return {};
    const auto summary = state.summary(job.namespace_(), job.id());
    auto unmet = summary ? model::describe_dependencies(*summary) : "";
    // A restore can bring back the wait of a service's version that has been deployed since.
    const auto runs_it = [&](const AllocPtr& one) {
        return one->job->job_modify_index() == job.job_modify_index();
    };
    if (!unmet.empty() && job.type() == model::kJobTypeService &&
        std::ranges::any_of(state.job_allocs(job.namespace_(), job.id()), runs_it))
        unmet.clear();
    return unmet;
}

const model::DependencyStatus* recorded_status(const SummaryPtr& summary,
                                               const model::JobDependency& dependency) {
    if (!summary) return nullptr;
    for (const auto& status : summary->dependencies())
        if (status.job_id() == dependency.job_id() && status.after() == dependency.after() &&
            status.has_index() == dependency.has_index() && status.index() == dependency.index() &&
            status.paired() == dependency.paired() && status.unless_skipped() == dependency.unless_skipped())
            return &status;
    return nullptr;
}

}  // namespace

JobPtr version_kept_running(const State& state, const model::Job& job) {
    if (unmet_dependencies(state, job).empty()) return nullptr;
    // Starting a job undoes its stop. But a new version of a stopped job must not bring the old one back.
    for (const auto& version : deployed_versions(state, job)) {
        if (version->version() >= job.version()) continue;
        if (!version->stop()) return version;
        const auto next = state.job_version(job.namespace_(), job.id(), version->version() + 1);
        if (!next || !is_same_release(*version, *next)) break;
    }
    return nullptr;
}

std::string dependency_hold(const State& state, const model::Job& job) {
    return version_kept_running(state, job) ? "" : unmet_dependencies(state, job);
}

bool awaits_start_time(const State& state, const model::Job& job, int64_t now) {
    return !job.stop() && model::earliest_start(job) > now &&
           !state.job_of_live_alloc(job.namespace_(), job.id());
}

JobPtr version_to_run(const State& state, const JobPtr& job) {
    const auto kept = version_kept_running(state, *job);
    if (!kept || !state.scaling.get(Jobs::key(*job))) return kept ? kept : job;
    return std::make_shared<model::Job>(with_later_scaling(state, *kept));
}

model::Job with_later_scaling(const State& state, model::Job version) {
    const auto history = state.scaling.get(Jobs::key(version));
    for (auto& group : *version.mutable_task_groups()) {
        if (!history || !history->groups().contains(group.name())) continue;
        const auto& events = history->groups().at(group.name()).events();
        const auto latest = std::ranges::find_if(events, &model::ScalingEvent::has_count);
        if (latest != events.end() && latest->create_index() > version.job_modify_index())
            group.set_count(latest->count());
    }
    return version;
}

std::string deferred_update(const State& state, const model::Job& job) {
    const auto kept = version_kept_running(state, job);
    if (!kept) return {};
    return fmt::format("version {} is {}; version {} keeps running", job.version(),
                       unmet_dependencies(state, job), kept->version());
}

std::vector<JobPtr> jobs_awaiting_dependencies(const State& state) {
    std::vector<JobPtr> jobs;
    state.jobs.each_in(Jobs::ByStatus, model::kJobStatusPending, [&](const JobPtr& job) {
        if (job->type() != model::kJobTypeService && !dependency_hold(state, *job).empty())
            jobs.push_back(job);
    });
    return jobs;
}

int64_t eligible_time(const State& state, const model::Job& job) {
    int64_t time = std::max(job.submit_time(), model::earliest_start(job));
    if (!model::has_dependencies(job)) return time;
    if (const auto summary = state.summary(job.namespace_(), job.id()))
        for (const auto& dependency : summary->dependencies())
            time = std::max(time, dependency.resolve_time());
    return time;
}

Result<std::vector<model::DependencyStatus>> initial_dependencies(const State& state, const model::Job& job,
                                                                  int64_t now) {
    std::vector<model::DependencyStatus> statuses;
    if (!model::has_dependencies(job) || was_deployed(state, job)) return statuses;
    const auto& ns = job.namespace_();
    const auto existing = state.job(ns, job.id());
    // A new job that nothing waits for cannot close a cycle. This keeps submitting a long chain linear.
    if (existing || !dependents_of(state, {ns, job.id()}).empty()) DROVER_CHECK(check_acyclic(state, job));
    const auto summary = state.summary(ns, existing ? job.id() : job.parent_id());
    const bool service = job.type() == model::kJobTypeService;  // each new version waits for the latest run
    const bool runs_again =
        existing && (service || existing->stop() || existing->status() == model::kJobStatusDead);
    const bool is_running = existing && !service && state.job_of_live_alloc(ns, job.id());
    for (const auto& dependency : job.dependencies()) {
        // A new child inherits its parent's statuses, and an update keeps what is met. Once the other job
        // has been removed, only the record is left to go by.
        const auto* recorded = recorded_status(summary, dependency);
        const bool is_settled =
            recorded && (recorded->status() == model::kDependencyMet || recorded->paired());
        if (recorded && (!existing || (!runs_again && is_settled) || !state.job(ns, dependency.job_id()))) {
            statuses.push_back(*recorded);
            continue;
        }
        DROVER_TRY(auto status, evaluate_dependency(state, job, dependency, now));
        if (is_running && status.status() != model::kDependencyMet)
            return make_error(Code::InvalidArgument,
                              "job {:?} is already running, so it cannot wait for job {:?}: stop it first",
                              job.id(), dependency.job_id());
        statuses.push_back(std::move(status));
    }
    DROVER_CHECK(add_namesakes(state, job, statuses));
    return statuses;
}

void index_dependencies(State& state, const model::JobSummary& summary) {
    for (const auto& dependency : summary.dependencies())
        if (dependency.status() == model::kDependencyWaiting)
            state.dependents.set(dependent_key({summary.namespace_(), dependency.job_id()}, summary.job_id()),
                                 {});
}

void unindex_dependencies(State& state, const model::JobSummary& summary) {
    for (const auto& dependency : summary.dependencies())
        state.dependents.erase(dependent_key({summary.namespace_(), dependency.job_id()}, summary.job_id()));
}

std::vector<std::string> dependents_of(const State& state, const JobId& id) {
    std::vector<std::string> ids;
    const auto prefix = dependent_key(id, "");
    state.dependents.scan_prefix(
        prefix, [&](std::string_view key, std::monostate) { ids.emplace_back(key.substr(prefix.size())); });
    return ids;
}

}  // namespace drover::server
