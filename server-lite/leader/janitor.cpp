// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/janitor.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/interruption.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/fsm/ledger.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/place/volume_match.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/handover.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/rollout.h"

namespace drover::server {
namespace {

// the GC interval for everything except jobs, which use job_gc_interval
constexpr int64_t kInterval = 5 * kMinute;
constexpr int kTokensAtOnce = 4096;

bool job_over(const JobPtr& job) {
    return !job || job->stop() || job->status() == model::kJobStatusDead;
}

// A sticky disk waits for the return of a system job's node, or for an operator to reschedule a failed
// service.
bool disk_awaits_successor(const AllocRecord& record, const JobPtr& job, int64_t cutoff) {
    constexpr int64_t kDiskWaitNs = kHour * 24 * 7;
    if (!job || job->stop() || model::runs_to_completion(job->type()) ||
        record.brief.modify_time < cutoff - kDiskWaitNs)
        return false;
    const auto* group = model::find_group(*job, record.alloc.task_group());
    if (!group || !(group->ephemeral_disk().sticky() || group->ephemeral_disk().migrate())) return false;
    if (record.brief.stop_reason == model::STOP_GANG_FAILED) return record.alloc->next_allocation().empty();
    return record.brief.server_terminal ? lacks_successor(*record.alloc) : !record.brief.over;
}

// The replacement of a system job's failed allocation inherits its delay.
bool awaits_system_retry(const State& state, const AllocRecord& record, const JobPtr& job) {
    if (!job || job->type() != model::kJobTypeSystem || !is_failed_replica(record)) return false;
    const auto retry = state.eval(record.alloc->followup_eval_id());
    return retry && !model::eval_terminal(retry->status());
}

// An allocation cannot be collected while its client may run it or while rescheduling still needs it.
bool alloc_collectible(const AllocRecord& record, const JobPtr& job, int64_t cutoff) {
    if (!record.brief.client_terminal || record.brief.modify_time > cutoff) return false;
    if (stopped_by_client_at(record, cutoff) > cutoff) return false;
    if (job && is_leftover(record, *job)) return true;
    if (disk_awaits_successor(record, job, cutoff)) return false;
    if (job_over(job)) return true;
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    if (!alloc.next_allocation().empty()) return true;
    const auto* group = model::find_group(*job, alloc.task_group());
    if (!group) return true;
    if ((job->type() == model::kJobTypeService || job->type() == model::kJobTypeBatch) &&
        lacks_successor(alloc))
        return false;
    if (model::server_terminal(alloc) || alloc.client_status() != model::kAllocClientFailed) return true;
    if (model::is_requeued_after_fault(alloc, *group) && job->type() == model::kJobTypeBatch) return false;
    if (!group->has_reschedule_policy()) return true;
    const auto& policy = group->reschedule_policy();
    if (policy.unlimited()) return false;
    if (policy.attempts() == 0) return true;
    const auto& events = alloc.reschedule_tracker().events();
    return !events.empty() && events.rbegin()->reschedule_time() + policy.interval() < cutoff;
}

// Returns the dead jobs that their `retention` protects. If a namespace's have too many allocations, those
// that ended last are preferred.
std::set<JobPtr> retained_jobs(const State& state, int64_t now) {
    constexpr size_t kRetainedAllocsMax = 20'000;
    std::multimap<int64_t, JobPtr, std::greater<>> by_end;
    state.jobs.each_in(Jobs::ByStatus, model::kJobStatusDead, [&](const JobPtr& job) {
        if (job->retention() == 0) return;
        const auto record = latest_run_record(state, job->namespace_(), job->id());
        const int64_t end = std::max(job->submit_time(), record ? record->finish_time() : 0);
        if (now - end < job->retention()) by_end.emplace(end, job);
    });
    std::set<JobPtr> retained;
    std::map<std::string_view, size_t> allocs;  // by namespace
    for (const auto& [end, job] : by_end) {
        auto& count = allocs[job->namespace_()];
        if (count < kRetainedAllocsMax) retained.insert(job);
        count += std::max<size_t>(1, state.allocs.count_in(Allocs::ByJob, Jobs::key(*job)));
    }
    return retained;
}

struct Collector {
    const State& state;
    const GcCutoffs& cutoffs;
    cmd::Reap out;
    std::set<std::string> allocs, evals;
    std::map<std::string, uint64_t> kept_from =
        {};  // per periodic job: create index of the oldest child to keep
    std::map<const model::VolumeRequest*, StaticClaims> claims = {};
    std::set<JobPtr> retained = cutoffs.retention > 0 ? retained_jobs(state, cutoffs.retention)
                                                      : std::set<JobPtr>();

    // Returns true if the allocation records which node has a sticky volume's data. Such an allocation is
    // kept as long as its job.
    bool is_volume_claim(const AllocPtr& record, const JobPtr& job) {
        const auto* group = job ? model::find_group(*job, record->alloc.task_group()) : nullptr;
        if (!group) return false;
        for (const auto& [block, request] : group->volumes()) {
            const auto [cached, fresh] = claims.try_emplace(&request);
            if (fresh) cached->second = static_claims(state, *job, *group, request);
            const auto claim = cached->second.find(std::string(record->brief.name));
            if (claim != cached->second.end() && claim->second == record) return true;
        }
        return false;
    }

    // Collects the evaluation's eligible allocations. If all are eligible, also collects the evaluation and
    // returns true.
    bool eval(const model::Evaluation& e, int64_t cutoff) {
        if (!model::eval_terminal(e.status()) || e.modify_time() > cutoff) return false;
        const auto job = state.job(e.namespace_(), e.job_id());
        if (retained.contains(job)) return false;
        // A batch job's history is kept as long as the job.
        const bool keep = model::runs_to_completion(e.type()) && job;
        bool all = true;
        for (const auto& record : state.eval_allocs(e.id())) {
            const bool old = keep && !is_of_run(state, *job, *record);
            if ((keep && !old) || !alloc_collectible(*record, job, cutoff) || is_volume_claim(record, job) ||
                needed_for_handover(state, *record) || awaits_system_retry(state, *record, job))
                all = false;
            else
                allocs.emplace(record->brief.id);
        }
        if (!all || keep) return false;
        evals.insert(e.id());
        return true;
    }

    // Returns true if `job` is among the latest `keep_runs` children of a periodic job.
    bool is_kept_run(const model::Job& job) {
        const auto parent = job.parent_id().empty() ? nullptr : state.job(job.namespace_(), job.parent_id());
        if (!parent || parent->periodic().keep_runs() == 0) return false;
        const auto [first, fresh] = kept_from.try_emplace(Jobs::key(*parent));
        if (fresh) {
            std::vector<uint64_t> runs;
            for (const auto& child : state.job_children(job.namespace_(), job.parent_id()))
                runs.push_back(child->create_index());
            std::ranges::sort(runs, std::greater());
            if (std::ssize(runs) > parent->periodic().keep_runs())
                first->second = runs[static_cast<size_t>(parent->periodic().keep_runs() - 1)];
        }
        return job.create_index() >= first->second;
    }

    void jobs() {
        state.jobs.each([&](std::string_view, const JobPtr& job) {
            if (job->has_version_tag() || job->submit_time() > cutoffs.job) return;
            const bool never_ends = model::is_periodic(*job) || model::is_parameterized(*job);
            if (never_ends ? !job->stop() : job->status() != model::kJobStatusDead) return;
            if (!job->stop() && !model::runs_to_completion(job->type())) return;
            if (is_kept_run(*job) || retained.contains(job)) return;
            for (const auto& version : state.job_versions(job->namespace_(), job->id()))
                if (version->has_version_tag()) return;
            std::set<std::string> ids, of;
            for (const auto& e : state.job_evals(job->namespace_(), job->id())) {
                if (!model::eval_terminal(e->status()) || e->modify_time() > cutoffs.job) return;
                of.insert(e->id());
            }
            for (const auto& record : state.job_allocs(job->namespace_(), job->id())) {
                if (!record->brief.client_terminal || record->brief.modify_time > cutoffs.job) return;
                if (stopped_by_client_at(*record, cutoffs.job) > cutoffs.job) return;
                ids.emplace(record->brief.id);
            }
            allocs.merge(ids);
            evals.merge(of);
            auto& ref = *out.add_jobs();
            ref.set_namespace_(job->namespace_());
            ref.set_id(job->id());
        });
    }

    void nodes() {
        state.nodes.each([&](std::string_view, const NodePtr& node) {
            if (node->status() != model::kNodeStatusDown ||
                node->status_updated_at() * kSecond > cutoffs.node)
                return;
            for (const auto& record : state.node_allocs(node->id()))
                if (!record->brief.terminal() || must_confirm_stop(*record)) return;
            out.add_nodes(node->id());
        });
    }

    void deployments() {
        state.deployments.each([&](std::string_view, const DeploymentPtr& deployment) {
            if (model::deployment_active(deployment->status()) ||
                deployment->modify_time() > cutoffs.deployment)
                return;
            // A failed deployment keeps the scheduler from placing its version, whether that is the job's
            // current one or only an allocation's.
            const auto job = state.job(deployment->namespace_(), deployment->job_id());
            const bool withholds = deployment->status() == model::kDeploymentFailed && job && !job->stop();
            if (withholds && is_of_version(*deployment, *job)) return;
            for (const auto& record : state.job_allocs(deployment->namespace_(), deployment->job_id()))
                if ((record->brief.deployment_id == deployment->id() && !record->brief.terminal()) ||
                    (withholds && is_of_version(*deployment, *record->job)))
                    return;
            out.add_deployments(deployment->id());
        });
    }
};

}  // namespace

cmd::Reap collectible(const State& state, const GcCutoffs& cutoffs) {
    Collector c{state, cutoffs, {}, {}, {}};
    if (cutoffs.job > 0) c.jobs();
    if (cutoffs.eval > 0)
        state.evals.each([&](std::string_view, const EvalPtr& eval) {
            c.eval(*eval, model::runs_to_completion(eval->type()) ? cutoffs.batch_eval : cutoffs.eval);
        });
    if (cutoffs.deployment > 0) c.deployments();
    if (cutoffs.node > 0) c.nodes();
    for (const auto& id : c.allocs) c.out.add_allocs(id);
    for (const auto& id : c.evals) c.out.add_evals(id);
    return std::move(c.out);
}

void Janitor::schedule(int64_t interval, std::function<GcCutoffs(int64_t)> cutoffs) {
    term_.after(interval, [this, interval, cutoffs] {
        auto reap = collectible(*replica_.store.snapshot(), cutoffs(replica_.runtime.unix_now()));
        if (reap.ByteSizeLong() > 0 && term_.clock_is_settled()) {
            cmd::Command command;
            *command.mutable_reap() = std::move(reap);
            term_.propose_quietly(std::move(command), "collect garbage");
        }
        schedule(interval, cutoffs);
    });
}

void Janitor::collect_expired_tokens() {
    term_.after(kInterval, [this] {
        const int64_t cutoff = replica_.runtime.unix_now() - replica_.config.acl_token_gc_threshold();
        cmd::Command command;
        auto& removed = *command.mutable_access_change()->mutable_removed_tokens();
        // Only the authoritative region collects global tokens. Other regions lose them through replication.
        const bool all = replica_.is_authoritative();
        replica_.store.snapshot()->access_tokens.each(
            [&](std::string_view accessor, const RowPtr<AccessTokens>& token) {
                if ((all || !token->global()) && token->expiration_time() != 0 &&
                    token->expiration_time() < cutoff && removed.size() < kTokensAtOnce)
                    removed.Add(std::string(accessor));
            });
        if (!removed.empty() && term_.clock_is_settled())
            term_.propose_quietly(std::move(command), "remove expired tokens");
        collect_expired_tokens();
    });
}

void Janitor::correct_usage() {
    term_.after(kMinute, [this] {
        const int64_t now = replica_.runtime.unix_now();
        // Nothing confirms the clock of a single server, which may have booted with a time long past.
        const bool confirmed =
            replica_.log().peers().size() > 1 || now - term_.steady_since() >= Term::kClockSettleNs;
        if (has_future_usage(*replica_.store.snapshot(), now) && confirmed && term_.clock_is_settled()) {
            log::warn("server", "correcting usage that was recorded for the future");
            cmd::Command command;
            command.set_usage_rewind(true);
            term_.propose_quietly(std::move(command), "correct usage");
        }
        correct_usage();
    });
}

void Janitor::begin(const State& /*state*/) {
    correct_usage();
    collect_expired_tokens();
    const auto& config = replica_.config;  // outlives the timers
    schedule(kInterval, [&config](int64_t now) {
        return GcCutoffs{
            now - config.eval_gc_threshold(), now - config.batch_eval_gc_threshold(), 0, 0, 0, now};
    });
    schedule(config.job_gc_interval(),
             [&config](int64_t now) { return GcCutoffs{0, 0, now - config.job_gc_threshold(), 0, 0, now}; });
    schedule(kInterval, [&config](int64_t now) {
        return GcCutoffs{0, 0, 0, now - config.node_gc_threshold(), 0};
    });
    schedule(kInterval, [&config](int64_t now) {
        return GcCutoffs{0, 0, 0, 0, now - config.deployment_gc_threshold()};
    });
}

void Janitor::collect_all(std::function<void(Result<uint64_t>)> done) {
    const int64_t now = replica_.runtime.unix_now() - kMillisecond;
    auto reap = collectible(*replica_.store.snapshot(), {now, now, now, now, now});
    if (reap.ByteSizeLong() == 0) return done(replica_.store.snapshot()->index);
    cmd::Command command;
    *command.mutable_reap() = std::move(reap);
    term_.propose(std::move(command), std::move(done));
}

}  // namespace drover::server
