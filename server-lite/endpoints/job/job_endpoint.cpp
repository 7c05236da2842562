// SPDX-License-Identifier: Apache-2.0
// The Job service, but for its dry runs and lists (job_plan_endpoint.cpp, job_list_endpoint.cpp).
#include "base/bytes.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/error_reason.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/diff.h"
#include "model/expression_budget.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "model/validate.h"
#include "proto/agent/config.pb.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/auth/gang_access.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/job_admission.h"
#include "server-lite/endpoints/job/limit_raise_check.h"
#include "server-lite/endpoints/job/outage_notes.h"
#include "server-lite/endpoints/job/run_environment.h"
#include "server-lite/endpoints/job/scaling_policies.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/runs/runs.h"
#include "server-lite/runtime/shutdown_error.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

using cluster::JobRegisterResponse;
using model::Job;

bool wants_eval(const Job& job) {
    return !model::is_periodic(job) && !model::is_parameterized(job);
}

std::string accessor_of(const Caller& caller) {
    return caller.token ? caller.token->accessor_id() : "";
}

// Keeps what runs: counts (and resources) of groups that exist already.
Status preserve(const agentconfig::Server& config, Job& job, const Job* existing,
                const cluster::JobRegisterRequest& request) {
    if (!existing || existing->stop() || !(request.preserve_counts() || request.preserve_resources()))
        return {};
    for (auto& group : *job.mutable_task_groups()) {
        const auto* old = model::find_group(*existing, group.name());
        if (!old) continue;
        if (request.preserve_counts()) group.set_count(old->count());
        if (!request.preserve_resources()) continue;
        for (auto& task : *group.mutable_tasks())
            if (const auto* old_task = model::find_task(*old, task.name()))
                *task.mutable_resources() = old_task->resources();
    }
    return model::validate(job, {config.job_max_priority(), config.job_max_count()})
        .context("with the preserved counts and resources");
}

// Builds the response to a request, or its retry, whose log entry at `index` changed the job.
template <class Response>
Response changed_at(uint64_t index, const State& state, const std::string& ns, const std::string& id,
                    const std::string& eval_id) {
    Response response;
    response.mutable_meta()->set_index(index);
    response.set_eval_id(eval_id);
    if (!eval_id.empty()) response.set_eval_create_index(index);
    response.set_job_modify_index(job_modify_index_at(state, ns, id, index));
    return response;
}
template <class Response, class Request>
Response changed_before(const Request& request, const State& state, uint64_t index) {
    const auto ns = namespace_of(request.write());
    return changed_at<Response>(index, state, ns, request.job_id(),
                                eval_created_at(index, state, ns, request.job_id()));
}

// Others can change little else without taking the run over.
std::string_view name_edit(const Job& before, const Job& after, std::string_view action) {
    if (action != "edit") return action;
    const auto limit = &model::TaskGroup::max_run_duration;
    const bool sets_limit = !std::ranges::equal(before.task_groups(), after.task_groups(), {}, limit, limit);
    if (before.priority() == after.priority()) return sets_limit ? "set time limit" : action;
    return sets_limit ? "set time limit and priority" : "set priority";
}

// Returns the command for a new version of a job, without that version.
cmd::Command edit_command(const State& state, const Caller& caller, const Job& job,
                          const cluster::WriteOptions& write, std::string_view action) {
    cmd::Command command;
    command.set_request_id(write.request_id());
    const auto stored = state.job(job.namespace_(), job.id());
    const auto person = person_of(state, caller);
    if (stored && !owns(person, *stored) && model::spec_changed(*stored, job))
        note_foreign_change(state, caller, *stored,
                            owns(person, job) ? "take over" : name_edit(*stored, job, action), command);
    return command;
}

void put_job(Replica& replica, cmd::JobUpsert upsert, cmd::Command command, std::string warnings,
             Reply<JobRegisterResponse> done) {
    const std::string ns = upsert.job().namespace_(), id = upsert.job().id(), eval_id = upsert.eval().id();
    upsert.set_is_launched(true);
    upsert.set_versions_kept(static_cast<uint32_t>(replica.config.job_tracked_versions()));
    command.set_in_namespace(ns);
    *command.mutable_job_upsert() = std::move(upsert);
    replica.propose(std::move(command), [&replica, ns, id, eval_id, warnings = std::move(warnings),
                                         done = std::move(done)](Result<uint64_t> index) {
        if (!index) return done(std::move(index).error());
        auto response = changed_at<JobRegisterResponse>(*index, *replica.store.snapshot(), ns, id, eval_id);
        response.set_warnings(warnings);
        done(std::move(response));
    });
}

uint64_t source_bytes_max(const agentconfig::Server& config) {
    return parse_bytes(config.job_max_source_size()).value_or(0);
}

bool keeps_source(const agentconfig::Server& config, const model::JobSubmission& submission,
                  std::string& warnings) {
    const auto limit = source_bytes_max(config);
    if (limit == 0) return false;
    size_t bytes = submission.source().size() + submission.variables().size();
    for (const auto& [name, value] : submission.variable_flags()) bytes += name.size() + value.size();
    if (bytes <= limit) return true;
    if (!warnings.empty()) warnings += "\n\n";
    warnings += model::format_warnings({fmt::format(
        "the job's source is not stored: it has {} bytes, and job_max_source_size allows {}", bytes, limit)});
    return false;
}

void job_register(Replica& replica, TokenResolver& resolver, DriverConfigs& driver_configs,
                  const DutyRef<Evaluations>& evaluations, const EnvironmentKeys& keys,
                  const cluster::JobRegisterRequest& request, Reply<JobRegisterResponse> done) {
    const auto state = replica.store.snapshot();
    const auto caller = resolve_submitter(resolver, *state, request.write());
    if (!caller) return done(caller.error());
    Job job = request.job();
    std::string warnings;
    if (auto status =
            admit(replica, resolver, driver_configs, *state, job, request.write(), request.config_places(),
                  {request.take_over(), !request.private_environment().empty()}, warnings);
        !status)
        return done(std::move(status).error());
    if (auto may = may_mount(resolver, *state, request.write().auth_token(), job); !may)
        return done(may.error());
    job.set_nomad_token_id(accessor_of(**caller));
    if (auto valid = preserve(replica.config, job, state->job(job.namespace_(), job.id()).get(), request);
        !valid)
        return done(std::move(valid).error());
    if (auto valid = check_eval_priority(replica.config, *state, job.namespace_(), request.eval_priority());
        !valid)
        return done(std::move(valid).error());
    if (auto allowed =
            admission::enforce(*state, {job, **caller, "register", request.policy_override()}, warnings);
        !allowed)
        return done(std::move(allowed).error());
    if (auto may = check_limit_raise(evaluations, *state, **caller, job, replica.runtime.unix_now()); !may)
        return done(may.error());
    warn_of_outages(*state, request.job(), job, warnings);
    cmd::JobUpsert upsert;
    if (wants_eval(job)) {
        *upsert.mutable_eval() = new_eval(replica.runtime, job, model::kTriggerJobRegister);
        if (request.eval_priority() > 0) upsert.mutable_eval()->set_priority(request.eval_priority());
    }
    upsert.set_enforce_index(request.enforce_index());
    upsert.set_job_modify_index(request.job_modify_index());
    if (request.has_submission() && keeps_source(replica.config, request.submission(), warnings))
        *upsert.mutable_submission() = request.submission();
    if (request.hold() && (!is_run(job) || job.type() != model::kJobTypeBatch))
        return done(Error(Code::InvalidArgument, "only a batch job can be held"));
    upsert.set_hold(request.hold());
    auto command = edit_command(*state, **caller, job, request.write(), "edit");
    *upsert.mutable_job() = std::move(job);
    auto put = [&replica, command = std::move(command), warnings,
                done = std::move(done)](Result<cmd::JobUpsert> ready) {
        ready ? put_job(replica, std::move(*ready), command, warnings, done) : done(ready.error());
    };
    if (request.private_environment().empty()) return put(std::move(upsert));
    add_private_environment(replica, keys, std::move(upsert), request.private_environment(), std::move(put));
}

void job_deregister(Replica& replica, TokenResolver& resolver, const cluster::JobDeregisterRequest& request,
                    Reply<cluster::JobDeregisterResponse> done) {
    if (request.job_id().empty())
        return done(make_error(Code::InvalidArgument, "missing job ID for deregistering"));
    const auto state = replica.store.snapshot();
    const auto ns = namespace_of(request.write());
    const auto job = state->job(ns, request.job_id());
    if (!job) {  // nothing to do, and no error
        cluster::JobDeregisterResponse response;
        response.mutable_meta()->set_index(state->index);
        return done(std::move(response));
    }
    if (auto valid = check_eval_priority(replica.config, *state, ns, request.eval_priority()); !valid)
        return done(std::move(valid).error());
    auto command = command_for(request.write());
    auto& deregister = *command.mutable_job_deregister();
    deregister.set_namespace_(ns);
    deregister.set_job_id(request.job_id());
    deregister.set_purge(request.purge());
    if (const auto caller = resolver.resolve(*state, request.write().auth_token());
        caller && is_run(*job) && has(*state, Feature::StoppedBy)) {
        deregister.set_stopped_by(person_of(*state, **caller).name);
        note_foreign_change(*state, **caller, *job, "stop", command);
    }
    deregister.set_no_shutdown_delay(request.no_shutdown_delay());
    std::string eval_id;
    // What an earlier version of it started is stopped too.
    if (wants_eval(*job) || state->job_of_live_alloc(ns, job->id())) {
        auto& eval = *deregister.mutable_eval();
        eval = new_eval(replica.runtime, *job, model::kTriggerJobDeregister);
        if (request.eval_priority() > 0) eval.set_priority(request.eval_priority());
        eval_id = eval.id();
    }
    replica.propose(std::move(command), [&replica, ns, id = job->id(), eval_id,
                                         done = std::move(done)](Result<uint64_t> index) {
        if (!index) return done(std::move(index).error());
        done(changed_at<cluster::JobDeregisterResponse>(*index, *replica.store.snapshot(), ns, id, eval_id));
    });
}

void job_evaluate(Replica& replica, const cluster::JobEvaluateRequest& request,
                  Reply<JobRegisterResponse> done) {
    const auto state = replica.store.snapshot();
    const auto ns = namespace_of(request.write());
    const auto job = state->job(ns, request.job_id());
    if (!job) return done(make_error(Code::NotFound, "job not found"));
    if (model::is_periodic(*job))
        return done(make_error(Code::InvalidArgument, "can't evaluate periodic job"));
    if (model::is_parameterized(*job))
        return done(make_error(Code::InvalidArgument, "can't evaluate parameterized job"));
    auto command = command_for(request.write());
    auto& transition = *command.mutable_alloc_transition();
    if (request.force_reschedule() || request.eval_options().force_reschedule())
        for (const auto& record : state->job_allocs(ns, job->id()))
            if (record->alloc->client_status() == model::kAllocClientFailed &&
                record->alloc->next_allocation().empty())
                (*transition.mutable_transitions())[record->alloc->id()].set_force_reschedule(true);
    auto& eval = *transition.add_evals();
    eval = new_eval(replica.runtime, *job, model::kTriggerJobRegister);
    replica.propose(std::move(command), [&replica, ns, id = job->id(), eval_id = eval.id(),
                                         done = std::move(done)](Result<uint64_t> index) {
        if (!index) return done(std::move(index).error());
        done(changed_at<JobRegisterResponse>(*index, *replica.store.snapshot(), ns, id, eval_id));
    });
}

void job_revert(Replica& replica, TokenResolver& resolver, const DutyRef<Evaluations>& evaluations,
                const cluster::JobRevertRequest& request, Reply<JobRegisterResponse> done) {
    const auto state = replica.store.snapshot();
    const auto ns = namespace_of(request.write());
    const auto caller = resolve_submitter(resolver, *state, request.write());
    if (!caller) return done(caller.error());
    const auto current = state->job(ns, request.job_id());
    if (!current) return done(make_error(Code::NotFound, "job not found"));
    if (request.job_version() == current->version())
        return done(make_error(Code::InvalidArgument, "can't revert to current version"));
    if (request.has_enforce_prior_version() && request.enforce_prior_version() != current->version())
        return done(make_error(Code::FailedPrecondition, "Current job has version {}; enforcing version {}",
                               current->version(), request.enforce_prior_version()));
    const auto wanted = state->job_version(ns, request.job_id(), request.job_version());
    if (!wanted)
        return done(make_error(Code::NotFound, "job \"{}\" in namespace \"{}\" at version {} not found",
                               request.job_id(), ns, request.job_version()));
    if (auto may = may_follow(*current, *wanted); !may) return done(std::move(may).error());
    if (auto may = may_mount(resolver, *state, request.write().auth_token(), *wanted); !may)
        return done(may.error());
    cmd::JobUpsert upsert;
    *upsert.mutable_job() = *wanted;
    upsert.mutable_job()->set_stop(false);
    upsert.mutable_job()->set_nomad_token_id(accessor_of(**caller));
    keep_parent(*state, *upsert.mutable_job());
    if (auto may = check_run_access(*state, **caller, *wanted); !may) return done(std::move(may).error());
    if (auto owned = admission::assign_owner(*state, **caller, {}, *upsert.mutable_job()); !owned)
        return done(std::move(owned).error());
    std::string warnings;
    if (auto allowed = admission::enforce(
            *state, {upsert.job(), **caller, "revert", request.policy_override()}, warnings);
        !allowed)
        return done(std::move(allowed).error());
    if (auto may = check_limit_raise(evaluations, *state, **caller, upsert.job(), replica.runtime.unix_now());
        !may)
        return done(may.error());
    warn_of_outages(*state, *wanted, upsert.job(), warnings);
    if (wants_eval(upsert.job()))
        *upsert.mutable_eval() = new_eval(replica.runtime, *wanted, model::kTriggerJobRegister);
    auto submission = state->submission(ns, request.job_id(), wanted->version());
    if (!submission && wanted->stop() && wanted->version() > 0)  // stopping creates a version without one
        submission = state->submission(ns, request.job_id(), wanted->version() - 1);
    if (submission) *upsert.mutable_submission() = *submission;
    upsert.set_enforce_index(true);
    upsert.set_job_modify_index(current->job_modify_index());
    auto command = edit_command(*state, **caller, upsert.job(), request.write(), "revert");
    put_job(replica, std::move(upsert), std::move(command), std::move(warnings), std::move(done));
}

Result<uint64_t> job_versions(const cluster::JobVersionsRequest& request, const State& state,
                              const Redactor& redactor, cluster::JobVersionsResponse& response) {
    auto versions = state.job_versions(namespace_of(request.query()), request.job_id());
    for (auto& job : versions) job = redactor.visible(job);
    if (versions.empty()) return state.table(TableId::Jobs);
    uint64_t index = 0;
    for (const auto& job : versions) {
        *response.add_versions() = with_scaling_ids(full_job(*job));
        index = std::max(index, job->modify_index());
    }
    if (!request.diffs()) return index;
    if (!request.has_diff_version() && request.diff_tag().empty()) {
        for (size_t i = 0; i + 1 < versions.size(); ++i)
            *response.add_diffs() = model::diff_jobs(versions[i + 1].get(), versions[i].get(), true);
        return index;
    }
    const auto base = std::ranges::find_if(versions, [&](const JobPtr& job) {
        return request.has_diff_version() ? job->version() == request.diff_version()
                                          : job->version_tag().name() == request.diff_tag();
    });
    if (base == versions.end())
        return request.has_diff_version()
                   ? make_error(Code::OutOfRange, "diff_version {}: the job has no such version",
                                request.diff_version())
                   : make_error(Code::OutOfRange, "diff_tag {:?}: the job has no version with this tag",
                                request.diff_tag());
    for (const auto& job : versions)
        if (job != *base) *response.add_diffs() = model::diff_jobs(base->get(), job.get(), true);
    return index;
}

Result<uint64_t> job_allocs(const cluster::JobAllocationsRequest& request, const State& state, Endpoints& e,
                            cluster::AllocListResponse& response) {
    const auto ns = namespace_of(request.query());
    const auto job = state.job(ns, request.job_id());
    const auto redactor = e.redactor(request.query(), state);
    DROVER_TRY(const auto caller, e.resolver().resolve(state, request.query().auth_token()));
    std::vector<AllocPtr> records = state.job_allocs(ns, request.job_id());
    if (const auto own = calling_gang_member(state, *caller); own && !redactor.can_read_jobs(ns))
        std::erase_if(records, [&](const AllocPtr& record) { return !in_same_gang(*own, *record); });
    std::erase_if(records, [&](const AllocPtr& record) {  // a purged job's are listed until they end
        return job && !request.all() && record->job->create_index() != job->create_index();
    });
    add_stubs(std::move(records), redactor, response);
    return state.table(TableId::Allocs);
}

std::string ns_of(const cluster::JobGetRequest& r) {
    return namespace_of(r.query());
}

template <class Request>
std::string key_of(const Request& r) {
    return job_key(namespace_of(r.query()), r.job_id());
}

}  // namespace

// In job_plan_endpoint.cpp.
void register_job_plan_endpoints(Endpoints&, DriverConfigs&, const DutyRef<Evaluations>&);

void register_job_endpoints(Endpoints& e, const DutyRef<Evaluations>& current_evaluations,
                            const EnvironmentKeys& environment_keys) {
    using namespace cluster;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    const auto& keys = e.own<EnvironmentKeys>(environment_keys);
    auto& driver_configs = e.own<DriverConfigs>(replica.options);
    register_job_plan_endpoints(e, driver_configs, current_evaluations);
    e.write<JobRegisterRequest, JobRegisterResponse>(
        {"Job.Register", RunOn::CallerIfSmall},
        [&replica, &resolver, &driver_configs, &keys, current_evaluations](auto r, auto done) {
            // The calling thread may be one that serves connections.
            if (!model::has_expressions(r->job()) && r->private_environment().empty() &&
                replica.store.snapshot()->admission_policies.size() == 0)
                return job_register(replica, resolver, driver_configs, current_evaluations, keys, *r, done);
            if (!replica.pool.post([&replica, &resolver, &driver_configs, &keys, current_evaluations, r,
                                    done] {
                    const Status status = contain("Job.Register", [&] {
                        job_register(replica, resolver, driver_configs, current_evaluations, keys, *r, done);
                    });
                    if (!status) done(status.error());
                }))
                done(shutdown_error());
        },
        [](const JobRegisterRequest& r, const State& s, uint64_t index) {
            const auto& id = r.job().id();
            const auto ns = r.job().namespace_().empty() ? namespace_of(r.write()) : r.job().namespace_();
            return changed_at<JobRegisterResponse>(index, s, ns, id, eval_created_at(index, s, ns, id));
        });
    e.write<JobDeregisterRequest, JobDeregisterResponse>(
        "Job.Deregister", bind_handler(job_deregister, replica, resolver),
        changed_before<JobDeregisterResponse, JobDeregisterRequest>);
    e.write<JobEvaluateRequest, JobRegisterResponse>("Job.Evaluate", bind_handler(job_evaluate, replica),
                                                     changed_before<JobRegisterResponse, JobEvaluateRequest>);
    e.write<JobRevertRequest, JobRegisterResponse>(
        "Job.Revert", bind_handler(job_revert, replica, resolver, current_evaluations),
        changed_before<JobRegisterResponse, JobRevertRequest>);

    e.read<JobGetRequest, JobGetResponse>(
        {"Job.Get", RunOn::CallerIfSmall},
        [](const auto& r) { return Endpoints::Keys{watch::row<Jobs>(key_of(r))}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto job = s.job(ns_of(r), r.job_id());
            if (!job) return s.table(TableId::Jobs);
            *out.mutable_job() = e.redactor(r.query(), s).redact_job(with_scaling_ids(full_job(*job)));
            return job->modify_index();
        });
    e.read<JobVersionsRequest, JobVersionsResponse>(
        "Job.Versions",
        [](const auto& r) { return Endpoints::Keys{watch::group<Versions>(Versions::ByJob, key_of(r))}; },
        [&e](const auto& r, const State& s, auto& out) {
            return job_versions(r, s, e.redactor(r.query(), s), out);
        });
    e.read<JobSubmissionRequest, JobSubmissionResponse>(
        {"Job.Submission", RunOn::CallerIfSmall},
        [](const auto& r) {
            return Endpoints::Keys{
                watch::row<Submissions>(version_key(namespace_of(r.query()), r.job_id(), r.version()))};
        },
        [&e, &replica](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            if (const auto job = s.job_version(namespace_of(r.query()), r.job_id(), r.version()))
                DROVER_CHECK(e.redactor(r.query(), s).check_access(*job));
            const auto found = s.submission(namespace_of(r.query()), r.job_id(), r.version());
            if (found && source_bytes_max(replica.config) > 0) *out.mutable_submission() = *found;
            return s.table(TableId::Submissions);
        });
    e.read<JobGetRequest, JobSummaryResponse>(
        {"Job.Summary", RunOn::CallerIfSmall},
        [](const auto& r) { return Endpoints::Keys{watch::row<Summaries>(key_of(r))}; },
        [](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto summary = s.summary(ns_of(r), r.job_id());
            if (!summary) return s.table(TableId::Summaries);
            *out.mutable_summary() = *summary;
            return summary->modify_index();
        });
    e.read<JobAllocationsRequest, AllocListResponse>(
        "Job.Allocations",
        [](const auto& r) { return Endpoints::Keys{watch::group<Allocs>(Allocs::ByJob, key_of(r))}; },
        [&e](const auto& r, const State& s, auto& out) { return job_allocs(r, s, e, out); });
    e.read<JobGetRequest, EvalListResponse>(
        "Job.Evaluations",
        [](const auto& r) { return Endpoints::Keys{watch::group<Evals>(Evals::ByJob, key_of(r))}; },
        [&e, current_evaluations](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            auto evals = s.job_evals(ns_of(r), r.job_id());
            std::sort(evals.begin(), evals.end(), [](const EvalPtr& a, const EvalPtr& b) {
                return std::pair(a->create_index(), a->id()) < std::pair(b->create_index(), b->id());
            });
            const auto redactor = e.redactor(r.query(), s);
            for (const auto& eval : evals)
                *out.add_evals() = redacted_eval(current_evaluations, redactor, *eval);
            return s.table(TableId::Evals);
        });
    e.read<JobAllocationsRequest, DeploymentListResponse>(
        "Job.Deployments",
        [](const auto& r) {
            return Endpoints::Keys{watch::group<Deployments>(Deployments::ByJob, key_of(r))};
        },
        [](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto ns = namespace_of(r.query());
            const auto job = s.job(ns, r.job_id());
            for (const auto& deployment : s.job_deployments(ns, r.job_id())) {
                if (!r.all() && job && deployment->job_create_index() != job->create_index()) continue;
                *out.add_deployments() = *deployment;
            }
            return s.table(TableId::Deployments);
        });
    e.read<JobGetRequest, DeploymentGetResponse>(
        "Job.LatestDeployment",
        [](const auto& r) {
            return Endpoints::Keys{watch::group<Deployments>(Deployments::ByJob, key_of(r))};
        },
        [](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto deployment = s.latest_deployment(ns_of(r), r.job_id());
            if (!deployment) return s.table(TableId::Deployments);
            *out.mutable_deployment() = *deployment;
            return deployment->modify_index();
        });
}

}  // namespace drover::server
