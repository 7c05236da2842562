// SPDX-License-Identifier: Apache-2.0
// Operator actions on deployments: promote, pause, fail, unblock and set allocation health. The read methods
// are in eval_endpoint.cpp.
#include "model/job_compare.h"
#include "model/status.h"
#include "proto/cluster/rollouts.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/leader/deployment_watcher.h"
#include "server-lite/scheduler/reconcile/multiregion.h"
#include "server-lite/serving/canaries.h"

namespace drover::server {
namespace {

using cluster::DeploymentUpdateResponse;
using DeploymentDone = Reply<DeploymentUpdateResponse>;

// Returns the deployment if it is active. `what` names the action in the error, for example "pause".
Result<DeploymentPtr> active_deployment(const State& state, const std::string& id, std::string_view what) {
    if (id.empty()) return make_error(Code::InvalidArgument, "missing deployment ID");
    auto deployment = state.deployment(id);
    if (!deployment) return make_error(Code::NotFound, "deployment not found");
    if (!model::deployment_active(deployment->status()))
        return make_error(Code::FailedPrecondition, "can't {} terminal deployment", what);
    return deployment;
}

model::Evaluation eval_for(Runtime& runtime, const State& state, const model::Deployment& deployment) {
    const auto job = state.job(deployment.namespace_(), deployment.job_id());
    if (!job) return {};
    return deployment_eval(runtime, *job, deployment);
}

void propose_update(Replica& replica, cmd::Command command, const std::string& request_id,
                    DeploymentUpdateResponse response, DeploymentDone done) {
    command.set_request_id(request_id);
    replica.propose(std::move(command),
                    [response = std::move(response), done = std::move(done)](Result<uint64_t> index) mutable {
                        if (!index) return done(std::move(index).error());
                        response.mutable_meta()->set_index(*index);
                        if (!response.eval_id().empty()) response.set_eval_create_index(*index);
                        response.set_deployment_modify_index(*index);
                        done(std::move(response));
                    });
}

void propose_update(Replica& replica, cmd::DeploymentUpdate update, const std::string& request_id,
                    DeploymentDone done) {
    DeploymentUpdateResponse response;
    response.set_eval_id(update.eval().id());
    if (update.has_revert()) response.set_reverted_job_version(update.revert().job().version());
    cmd::Command command;
    *command.mutable_deployment_update() = std::move(update);
    propose_update(replica, std::move(command), request_id, std::move(response), std::move(done));
}

void promote_canaries(Replica& replica, const cluster::DeploymentPromoteRequest& r, DeploymentDone done) {
    const auto state = replica.store.snapshot();
    const auto deployment = active_deployment(*state, r.deployment_id(), "promote");
    if (!deployment) return done(deployment.error());
    if (!r.all() && r.groups().empty())
        return done(make_error(Code::InvalidArgument, "specify the task groups to promote, or all of them"));
    cmd::Command command;
    auto& promotion = *command.mutable_deployment_promotion();
    promotion.set_deployment_id(r.deployment_id());
    if (!r.all()) *promotion.mutable_groups() = r.groups();
    DeploymentUpdateResponse response;
    if (auto eval = eval_for(replica.runtime, *state, **deployment); !eval.id().empty()) {
        response.set_eval_id(eval.id());
        *promotion.mutable_eval() = std::move(eval);
    }
    propose_update(replica, std::move(command), r.write().request_id(), std::move(response), std::move(done));
}

void pause_rollout(Replica& replica, const cluster::DeploymentPauseRequest& r, DeploymentDone done) {
    const auto state = replica.store.snapshot();
    const auto deployment = active_deployment(*state, r.deployment_id(), r.pause() ? "pause" : "resume");
    if (!deployment) return done(deployment.error());
    cmd::DeploymentUpdate update;
    update.mutable_update()->set_deployment_id(r.deployment_id());
    update.mutable_update()->set_status(
        std::string(r.pause() ? model::kDeploymentPaused : model::kDeploymentRunning));
    update.mutable_update()->set_description(r.pause() ? "Deployment is paused"
                                                       : running_description(**deployment));
    // Replicas that have waited for the promotion can run the earlier version during a pause.
    const bool awaits_canaries = std::ranges::any_of(
        (*deployment)->task_groups(), [](const auto& group) { return awaits_promotion(group.second); });
    if (!r.pause() || awaits_canaries)
        if (auto eval = eval_for(replica.runtime, *state, **deployment); !eval.id().empty())
            *update.mutable_eval() = std::move(eval);
    propose_update(replica, std::move(update), r.write().request_id(), std::move(done));
}

void fail_rollout(Replica& replica, const cluster::DeploymentFailRequest& r, DeploymentDone done) {
    const auto state = replica.store.snapshot();
    const auto deployment = active_deployment(*state, r.deployment_id(), "fail");
    if (!deployment) return done(deployment.error());
    propose_update(replica, failure_of(replica, *state, **deployment, "Deployment marked as failed"),
                   r.write().request_id(), std::move(done));
}

void unblock_rollout(Replica& replica, const cluster::DeploymentFailRequest& r, DeploymentDone done) {
    const auto deployment = active_deployment(*replica.store.snapshot(), r.deployment_id(), "unblock");
    if (!deployment) return done(deployment.error());
    if ((*deployment)->status() != model::kDeploymentBlocked)
        return done(make_error(Code::FailedPrecondition,
                               "the deployment is {}: only a blocked multiregion deployment can be unblocked",
                               (*deployment)->status()));
    cmd::DeploymentUpdate update;
    update.mutable_update()->set_deployment_id(r.deployment_id());
    update.mutable_update()->set_status(std::string(model::kDeploymentSuccessful));
    update.mutable_update()->set_description("Deployment completed successfully");
    propose_update(replica, std::move(update), r.write().request_id(), std::move(done));
}

void set_alloc_health(Replica& replica, const cluster::DeploymentAllocHealthRequest& r, DeploymentDone done) {
    const auto state = replica.store.snapshot();
    const auto deployment = state->deployment(r.deployment_id());
    if (!deployment) return done(make_error(Code::NotFound, "deployment not found"));
    if (!model::deployment_active(deployment->status()))
        return done(make_error(Code::FailedPrecondition,
                               "can't set the health of allocations: the deployment is {}",
                               deployment->status()));
    if (r.healthy().empty() && r.unhealthy().empty())
        return done(
            make_error(Code::InvalidArgument, "specify at least one healthy or unhealthy allocation ID"));
    cmd::DeploymentUpdate update;
    if (!r.unhealthy().empty())
        update = failure_of(replica, *state, *deployment, "Failed due to unhealthy allocations");
    else if (const auto job = state->job(deployment->namespace_(), deployment->job_id()))
        *update.mutable_eval() = deployment_eval(replica.runtime, *job, *deployment);
    for (const auto* ids : {&r.healthy(), &r.unhealthy()})
        for (const auto& id : *ids) {
            const auto record = state->alloc(id);
            if (!record || record->alloc->deployment_id() != deployment->id())
                return done(make_error(Code::InvalidArgument,
                                       "allocation \"{}\" is not part of deployment \"{}\"", id,
                                       deployment->id()));
            (*update.mutable_health())[id] = ids == &r.healthy();
        }
    propose_update(replica, std::move(update), r.write().request_id(), std::move(done));
}

// Returns the stable version to which the log entry at `index` reverted the deployment's job, if it did.
std::optional<uint64_t> reverted_version(const State& s, const model::Deployment& deployment,
                                         uint64_t index) {
    const auto reverted = job_version_at(s, deployment.namespace_(), deployment.job_id(), index);
    if (!reverted || reverted->job_modify_index() != index) return std::nullopt;
    for (const auto& older : s.job_versions(deployment.namespace_(), deployment.job_id()))
        if (older->version() < reverted->version() && older->stable() &&
            !model::spec_changed(*older, *reverted))
            return older->version();
    return std::nullopt;
}

// Rebuilds the response for a duplicate request that was applied at `index`.
template <class Request>
DeploymentUpdateResponse replayed_update(const Request& r, const State& s, uint64_t index) {
    DeploymentUpdateResponse response;
    response.mutable_meta()->set_index(index);
    response.set_deployment_modify_index(index);
    if (const auto deployment = s.deployment(r.deployment_id())) {
        response.set_eval_id(eval_created_at(index, s, deployment->namespace_(), deployment->job_id()));
        if (const auto version = reverted_version(s, *deployment, index))
            response.set_reverted_job_version(*version);
    }
    if (!response.eval_id().empty()) response.set_eval_create_index(index);
    return response;
}

template <class Request>
void add_deployment_action(Endpoints& e, std::string_view name,
                           void (*act)(Replica&, const Request&, DeploymentDone)) {
    e.write<Request, DeploymentUpdateResponse>(name, bind_handler(act, e.replica()),
                                               replayed_update<Request>);
}

}  // namespace

void register_deployment_endpoints(Endpoints& e) {
    add_deployment_action(e, "Rollouts.Promote", promote_canaries);
    add_deployment_action(e, "Rollouts.Pause", pause_rollout);
    add_deployment_action(e, "Rollouts.Fail", fail_rollout);
    add_deployment_action(e, "Rollouts.Unblock", unblock_rollout);
    add_deployment_action(e, "Deployment.SetAllocHealth", set_alloc_health);
    e.handle<cluster::RolloutProgressRequest, cluster::RolloutProgressResponse>(
        {"Rollouts.Progress", RunOn::ReadPool}, [&replica = e.replica()](auto r, auto done) {
            cluster::RolloutProgressResponse response;
            response.set_status(multiregion_progress(*replica.store.snapshot(), namespace_of(r->query()),
                                                     r->job_id(), r->digest()));
            done(std::move(response));
        });
}

}  // namespace drover::server
