// SPDX-License-Identifier: Apache-2.0
// The Scaling service: changes task group counts, and lists scaling policies for autoscalers.
#include "model/field_sizes.h"
#include "model/status.h"
#include "model/validate.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/scaling.pb.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/auth/run_owner.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/job_admission.h"
#include "server-lite/endpoints/job/outage_notes.h"
#include "server-lite/endpoints/job/scaling_policies.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/serving/canaries.h"

namespace drover::server {
namespace {

using cluster::JobRegisterResponse;
using cluster::JobScaleRequest;

JobRegisterResponse scaled_at(const JobScaleRequest& request, const State& state, uint64_t index) {
    const auto ns = namespace_of(request.write());
    JobRegisterResponse response;
    response.mutable_meta()->set_index(index);
    response.set_eval_id(eval_created_at(index, state, ns, request.job_id()));
    if (!response.eval_id().empty()) response.set_eval_create_index(index);
    response.set_job_modify_index(job_modify_index_at(state, ns, request.job_id(), index));
    return response;
}

// Scaling creates a job version, whose deployment takes over. That would skip what these deployments wait
// for.
Status check_scalable(const State& state, const model::Deployment& active, const model::TaskGroup& group,
                      int64_t count) {
    const auto refuse = [](std::string_view next_step) {
        return make_error(Code::FailedPrecondition, "job scaling blocked due to active deployment: {}",
                          next_step);
    };
    if (active.is_multiregion()) return refuse("wait until all regions have finished");
    if (active.status() == model::kDeploymentPaused) return refuse("it is paused; resume or fail it first");
    const auto has_canaries = [](const auto& group) { return awaits_promotion(group.second); };
    if (std::ranges::any_of(active.task_groups(), has_canaries))
        return refuse("promote its canaries or fail it first");
    // The update has begun with the lowest indexes, so those that serve would be stopped.
    if (count > 0 && count < group.count() &&
        Fallback(state, state.job(active.namespace_(), active.job_id())).is_unproven(group.name()))
        return refuse("its version has not been healthy yet; to scale down, wait or fail it first");
    return {};
}

// Returns a job update that sets the count of the task group `name`.
Result<cmd::JobUpsert> with_count(const Replica& replica, const State& state, const model::Job& job,
                                  const std::string& name, const JobScaleRequest& request) {
    if (request.error())
        return make_error(Code::InvalidArgument, "scaling action should not contain count if error is true");
    if (job.stop()) return make_error(Code::InvalidArgument, "job {:?} is stopped: run it first", job.id());
    const auto latest = state.latest_deployment(job.namespace_(), job.id());
    if (latest && model::deployment_active(latest->status()))
        DROVER_CHECK(check_scalable(state, *latest, *model::find_group(job, name), request.count()));
    cmd::JobUpsert upsert;
    *upsert.mutable_job() = job;
    for (auto& group : *upsert.mutable_job()->mutable_task_groups()) {
        if (group.name() != name) continue;
        const auto& bounds = group.scaling();
        if (bounds.has_min() && request.count() < bounds.min())
            return make_error(Code::InvalidArgument,
                              "group count was less than scaling policy minimum: {} < {}", request.count(),
                              bounds.min());
        if (bounds.has_max() && request.count() > bounds.max())
            return make_error(Code::InvalidArgument,
                              "group count was greater than scaling policy maximum: {} > {}", request.count(),
                              bounds.max());
        group.set_count(request.count());
    }
    DROVER_CHECK(
        model::validate(upsert.job(), {replica.config.job_max_priority(), replica.config.job_max_count()}));
    if (!model::is_periodic(job) && !model::is_parameterized(job))
        *upsert.mutable_eval() = new_eval(replica.runtime, job, model::kTriggerScaling);
    if (const auto submission = state.submission(job.namespace_(), job.id(), job.version()))
        *upsert.mutable_submission() = *submission;
    upsert.set_enforce_index(true);
    upsert.set_job_modify_index(request.job_modify_index() ? request.job_modify_index()
                                                           : job.job_modify_index());
    upsert.set_versions_kept(static_cast<uint32_t>(replica.config.job_tracked_versions()));
    return upsert;
}

void scale(Replica& replica, TokenResolver& resolver, const std::shared_ptr<const JobScaleRequest>& request,
           Reply<JobRegisterResponse> done) {
    const auto state = replica.store.snapshot();
    const auto caller = resolve_submitter(resolver, *state, request->write());
    if (!caller) return done(caller.error());
    const auto ns = namespace_of(request->write());
    const auto job = state->job(ns, request->job_id());
    if (!job) return done(make_error(Code::NotFound, "job {:?} not found", request->job_id()));
    const auto named = request->target().find("Group");
    if (named == request->target().end() || named->second.empty())
        return done(make_error(Code::InvalidArgument, "missing task group name for scaling action"));
    const auto* group = model::find_group(*job, named->second);
    if (!group)
        return done(make_error(Code::InvalidArgument,
                               "task group {:?} specified for scaling does not exist in job", named->second));
    auto command = command_for(request->write());
    command.set_in_namespace(ns);
    auto& scaling = *command.mutable_job_scaling();
    scaling.set_namespace_(ns);
    scaling.set_job_id(job->id());
    scaling.set_group(group->name());
    auto& event = *scaling.mutable_event();
    event.set_previous_count(group->count());
    event.set_message(request->message());
    event.set_error(request->error());
    if (request->has_meta()) *event.mutable_meta() = request->meta();
    constexpr size_t kEventBytesMax = 64u << 10;
    if (auto fits = model::check_bytes("the scaling event, with its Message and Meta,", event.ByteSizeLong(),
                                       kEventBytesMax);
        !fits)
        return done(std::move(fits).error());
    if (const auto history = state->scaling.get(job_key(ns, job->id()));
        history && history->ByteSizeLong() > 2 * model::kTextBytesMax) {  // scaling must go on working
        event.set_message("The message was dropped: the job's scaling events are too large");
        event.clear_meta();
    }
    std::string warnings;
    if (request->has_count()) {
        auto upsert = with_count(replica, *state, *job, group->name(), *request);
        if (!upsert) return done(std::move(upsert).error());
        const bool only_reduces = request->count() < group->count();
        if (auto allowed = admission::enforce(
                *state, {upsert->job(), **caller, "scale", request->policy_override(), only_reduces},
                warnings);
            !allowed)
            return done(std::move(allowed).error());
        warn_of_scaling(*state, upsert->job(), warnings);
        note_foreign_change(*state, **caller, *job, "scale", command);
        event.set_count(request->count());
        if (upsert->has_eval()) event.set_eval_id(upsert->eval().id());
        *scaling.mutable_job() = std::move(*upsert);
        if (auto failed = inherited_failure(*state, job, group->name())) {
            failed->set_id(replica.runtime.new_uuid());
            *scaling.mutable_failed_deployment() = std::move(*failed);
        }
    }
    propose_and_reply(replica, std::move(command), std::move(done),
                      [request, warnings](const State& after, uint64_t index) {
                          auto response = scaled_at(*request, after, index);
                          response.set_warnings(warnings);
                          return response;
                      });
}

// Reports each task group's desired and actual allocation counts. Canaries are not counted, because they run
// in addition to the group's count.
Result<uint64_t> scale_status(const cluster::JobGetRequest& request, const State& state,
                              cluster::JobScaleStatusResponse& response) {
    const auto ns = namespace_of(request.query());
    const uint64_t index = index_of(state, {TableId::Jobs, TableId::Allocs, TableId::Scaling});
    const auto job = state.job(ns, request.job_id());
    if (!job) return index;
    response.set_job_id(job->id());
    response.set_namespace_(ns);
    response.set_job_create_index(job->create_index());
    response.set_job_modify_index(job->modify_index());
    response.set_job_stopped(job->stop());
    const auto history = state.scaling.get(job_key(ns, job->id()));
    auto& groups = *response.mutable_task_groups();
    for (const auto& group : job->task_groups()) {
        auto& status = groups[group.name()];
        status.set_desired(group.count());
        if (history && history->groups().contains(group.name()))
            *status.mutable_events() = history->groups().at(group.name()).events();
    }
    for (const auto& record : state.job_allocs(ns, job->id())) {
        const auto& alloc = *record->alloc;
        const auto found = groups.find(alloc.task_group());
        if (found == groups.end() || model::terminal(alloc) || alloc.deployment_status().canary()) continue;
        auto& status = found->second;
        status.set_placed(status.placed() + 1);
        if (alloc.client_status() == model::kAllocClientRunning) status.set_running(status.running() + 1);
        if (!alloc.deployment_status().has_healthy()) continue;
        if (alloc.deployment_status().healthy())
            status.set_healthy(status.healthy() + 1);
        else
            status.set_unhealthy(status.unhealthy() + 1);
    }
    return index;
}

Status list_policies(const cluster::ScalingPolicyQuery& r, const State& s, const ListFilter& scope,
                     cluster::ScalingPoliciesResponse& out) {
    s.jobs.each([&](std::string_view, const JobPtr& job) {
        if (!scope.includes(job->namespace_()) || (!r.job_id().empty() && job->id() != r.job_id())) return;
        each_policy(*job, [&](model::ScalingPolicy policy) {
            if (!policy.type().starts_with(r.type()) || !policy.id().starts_with(r.query().prefix())) return;
            policy.clear_policy();
            *out.add_policies() = std::move(policy);
        });
    });
    return {};
}

// Searches all namespaces, because the autoscaler sends only the policy ID.
Result<uint64_t> find_policy(const Endpoints& e, const cluster::ScalingPolicyQuery& r, const State& s,
                             cluster::ScalingPoliciesResponse& out) {
    auto query = r.query();
    query.set_namespace_("*");
    DROVER_TRY(const auto scope, e.list_filter(query, capability_of("Scaling.Policy")));
    s.jobs.each([&](std::string_view, const JobPtr& job) {
        each_policy(*job, [&](model::ScalingPolicy policy) {
            if (policy.id() == r.id() && scope.includes(job->namespace_()))
                *out.add_policies() = std::move(policy);
        });
        return out.policies().empty();
    });
    return out.policies().empty() ? s.table(TableId::Jobs) : out.policies(0).modify_index();
}

}  // namespace

void register_scaling_endpoints(Endpoints& e) {
    e.write<JobScaleRequest, JobRegisterResponse>(
        "Scaling.Scale", [&e](auto r, auto done) { scale(e.replica(), e.resolver(), r, std::move(done)); },
        scaled_at);
    e.read<cluster::JobGetRequest, cluster::JobScaleStatusResponse>(
        "Scaling.Status",
        [](const auto&) {
            return Endpoints::Keys{watch::table(TableId::Jobs), watch::table(TableId::Allocs),
                                   watch::table(TableId::Scaling)};
        },
        scale_status);
    e.list<cluster::ScalingPolicyQuery, cluster::ScalingPoliciesResponse>("Scaling.Policies", {TableId::Jobs},
                                                                          list_policies);
    e.read<cluster::ScalingPolicyQuery, cluster::ScalingPoliciesResponse>(
        "Scaling.Policy", [](const auto&) { return Endpoints::Keys{watch::table(TableId::Jobs)}; },
        [&e](const auto& r, const State& s, auto& out) { return find_policy(e, r, s, out); });
}

}  // namespace drover::server
