// SPDX-License-Identifier: Apache-2.0
// The Job service's dry runs: plan and validate.
#include "model/canonicalize.h"
#include "model/diff.h"
#include "model/field_sizes.h"
#include "model/gangs.h"
#include "model/next_launch.h"
#include "model/status.h"
#include "model/validate.h"
#include "proto/agent/config.pb.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/admission/partitions.h"
#include "server-lite/broker/queue_report.h"
#include "server-lite/diagnosis/unmet.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/job_admission.h"
#include "server-lite/endpoints/job/limit_raise_check.h"
#include "server-lite/endpoints/job/outage_notes.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/reconcile/multiregion.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {

using model::Job;

// Removes preempted allocations in namespaces that the caller may not read. Only their count remains visible.
void redact_preemptions(const Redactor& redactor, model::PlanAnnotations& plan) {
    auto& victims = *plan.mutable_preempted_allocs();
    victims.erase(std::remove_if(victims.begin(), victims.end(),
                                 [&](const auto& one) { return !redactor.can_read_jobs(one.namespace_()); }),
                  victims.end());
    for (auto& one : victims) one = redactor.redact(std::move(one));
}

// Reports the node and the top node scores for each task group's first placement.
void explain_placements(const State& state, const Redactor& redactor, const cmd::Plan& plan,
                        cluster::JobPlanResponse& response) {
    std::set<std::string> explained;
    for (const auto& placed : plan.placements()) {
        if (!explained.insert(placed.task_group()).second) continue;
        auto& out = *response.add_explained();
        out.set_name(placed.name());
        out.set_task_group(placed.task_group());
        out.set_node_id(placed.node_id());
        out.set_node_name(placed.node_name());
        *out.mutable_metrics() = placed.metrics();
        unpack_scores(*out.mutable_metrics());
        if (!redactor.can_read_nodes()) continue;
        for (auto& score : *out.mutable_metrics()->mutable_score_meta_data())
            if (const auto node = state.node(score.node_id())) score.set_node_name(node->name());
    }
}

// Registers the job in a private copy of the state, runs the scheduler on it and reports the plan.
void job_plan(Replica& replica, TokenResolver& resolver, DriverConfigs& driver_configs,
              const DutyRef<Evaluations>& current_evaluations, const cluster::JobPlanRequest& request,
              Reply<cluster::JobPlanResponse> done) {
    auto copy = std::make_shared<State>(*replica.store.snapshot());
    Job job = request.job();
    cluster::JobPlanResponse response;
    if (auto status =
            admit(replica, resolver, driver_configs, *copy, job, request.write(), request.config_places(),
                  {.takes_over = request.take_over()}, *response.mutable_warnings());
        !status)
        return done(std::move(status).error());
    const auto caller = resolver.resolve(*copy, request.write().auth_token());
    if (!caller) return done(caller.error());
    if (auto allowed = admission::enforce(*copy, {job, **caller, "register", request.policy_override()},
                                          *response.mutable_warnings());
        !allowed)
        return done(std::move(allowed).error());
    if (auto may = check_limit_raise(current_evaluations, *copy, **caller, job, replica.runtime.unix_now());
        !may)
        return done(may.error());
    warn_of_outages(*copy, request.job(), job, *response.mutable_warnings());
    const auto existing = copy->job(job.namespace_(), job.id());
    if (existing) response.set_job_modify_index(existing->job_modify_index());
    response.set_index(response.job_modify_index());
    if (model::is_periodic_active(job) && !model::is_parameterized(job))
        response.set_next_periodic_launch(
            model::next_launch(job.periodic(), replica.runtime.unix_now()).value_or(0));
    cmd::Command command;
    command.set_time(replica.runtime.unix_now());
    auto& upsert = *command.mutable_job_upsert();
    *upsert.mutable_job() = job;
    *upsert.mutable_eval() = new_eval(replica.runtime, job, model::kTriggerJobRegister);
    upsert.mutable_eval()->set_annotate_plan(true);
    Changes ignored;
    if (auto status = apply_command(*copy, copy->index + 1, command, ignored); !status)
        return done(std::move(status).error());
    const auto warn = [&](const std::string& text) {
        auto& warnings = *response.mutable_warnings();
        if (!warnings.empty()) warnings += "\n\n";
        warnings += model::format_warnings({text});
    };
    if (const auto hold = dependency_hold(*copy, job); !hold.empty())
        warn("this plan ignores dependencies; the job would be " + hold);
    if (const auto deferred = deferred_update(*copy, *copy->job(job.namespace_(), job.id()));
        !deferred.empty())
        warn("this plan ignores dependencies: " + deferred);
    // Not an error, because a token that only plans jobs needs no access to their volumes.
    if (const auto may = may_mount(resolver, *copy, request.write().auth_token(), job); !may)
        warn("this token cannot run the job: " + may.error().message());
    // Periodic and parameterized jobs are scheduled here as if they had been launched, because Nomad's CLI
    // expects plan annotations in the response.
    const auto eval = copy->eval(upsert.eval().id());
    const auto evaluations = current_evaluations();
    if (!evaluations) return done(no_leader_error());
    const auto queue = evaluations->batch.dry_run_context(*eval, *copy);
    auto decision = schedule({.state = copy,
                              .eval = eval,
                              .now = command.time(),
                              .seed = std::hash<std::string>()(eval->id()),
                              .queue = &queue});
    const Redactor redactor(resolver, *copy, request.write().auth_token());
    if (request.explain() && decision.blocked && BatchQueue::takes(*decision.blocked, *copy)) {
        const auto report = report_queue(
            copy, evaluations->batch.entries(*copy, std::make_shared<model::Evaluation>(decision.eval)),
            {[&](const std::string& ns) { return ns == job.namespace_() || redactor.can_read_jobs(ns); },
             job.namespace_(), job.id()},
            command.time());
        if (!report.jobs().empty()) *response.mutable_queued() = report.jobs(0);
    }
    redactor.redact_nodes(decision.eval);
    *response.mutable_annotations() = decision.eval.plan_annotations();
    *response.mutable_failed_tg_allocs() = decision.eval.failed_tg_allocs();
    redact_preemptions(redactor, *response.mutable_annotations());
    for (const auto& followup : decision.plan.evals())
        if (followup.triggered_by() != model::kTriggerPreemption) *response.add_created_evals() = followup;
    if (decision.blocked) *response.add_created_evals() = *decision.blocked;
    for (auto& created : *response.mutable_created_evals()) redactor.redact_nodes(created);
    if (request.explain()) explain_placements(*copy, redactor, decision.plan, response);
    if (request.diff()) {
        *response.mutable_diff() = model::diff_jobs(redactor.visible(existing).get(), &job, true);
        model::annotate_diff(*response.mutable_diff(), response.annotations());
    }
    done(std::move(response));
}

void job_validate(Replica& replica, TokenResolver& resolver, DriverConfigs& driver_configs,
                  const cluster::JobValidateRequest& request, Reply<cluster::JobValidateResponse> done) {
    if (auto status = model::check_size(request.job()); !status) return done(std::move(status).error());
    Job job = request.job();
    if (job.namespace_().empty()) job.set_namespace_(namespace_of(request.write()));
    if (auto fitted = fit_to_region(job, replica.region); !fitted) return done(std::move(fitted).error());
    const auto state = replica.store.snapshot();
    const auto payload = check_payload(*state, job);
    keep_parent(*state, job);
    auto notes = model::job_warnings(job);
    const auto partition = admission::apply_partition(*state, job);
    model::canonicalize(job, defaults_of(replica.config, *state, job.namespace_()));
    model::set_default_gang_recovery(job, state->job(job.namespace_(), job.id()).get());
    note_unmet_requirements(*state, job,
                            Redactor(resolver, *state, request.write().auth_token()).can_read_nodes(), notes);
    cluster::JobValidateResponse response;
    response.set_driver_config_validated(true);
    auto errors =
        model::validation_errors(job, {replica.config.job_max_priority(), replica.config.job_max_count()});
    if (auto sizes = model::check_field_sizes(job); !sizes) errors.push_back(sizes.error().message());
    if (!partition) errors.push_back(partition.error().message());
    if (!payload) errors.push_back(payload.error().message());
    if (auto may = admission::admit_to_namespace(*state, job); !may) errors.push_back(may.error().message());
    if (errors.empty())
        if (auto may = admit_schedule(replica.runtime, job); !may) errors.push_back(may.error().message());
    if (errors.empty())
        if (auto known = scheduler_of(job); !known) errors.push_back(known.error().message());
    if (errors.empty()) errors = driver_configs.validate(*state, job, request.config_places());
    for (const auto& error : errors) response.add_validation_errors(error);
    if (!errors.empty()) response.set_error(model::format_errors(errors));
    if (!notes.empty()) response.set_warnings(model::format_warnings(notes));
    done(std::move(response));
}

}  // namespace

void register_job_plan_endpoints(Endpoints& e, DriverConfigs& driver_configs,
                                 const DutyRef<Evaluations>& current_evaluations) {
    using namespace cluster;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    e.handle<JobPlanRequest, JobPlanResponse>(
        {"Job.Plan", RunOn::ReadPool},
        bind_handler(job_plan, replica, resolver, driver_configs, current_evaluations));
    e.handle<JobValidateRequest, JobValidateResponse>(
        {"Job.Validate", RunOn::ReadPool}, bind_handler(job_validate, replica, resolver, driver_configs));
}

}  // namespace drover::server
