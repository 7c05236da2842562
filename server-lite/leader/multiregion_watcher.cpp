// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/multiregion_watcher.h"

#include "base/clock.h"
#include "model/status.h"
#include "proto/cluster/rollouts.pb.h"
#include "server-lite/leader/deployment_watcher.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/scheduler/reconcile/multiregion.h"
#include "server-lite/serving/canaries.h"

namespace drover::server {
namespace {

constexpr int64_t kRegionPollNs = 500 * kMillisecond;

// Returns the job version being deployed, or null unless the deployment is active and multiregion.
JobPtr multiregion_job(const State& state, const DeploymentPtr& deployment) {
    if (!deployment || !deployment->is_multiregion() || !model::deployment_active(deployment->status()))
        return nullptr;
    return state.job_version(deployment->namespace_(), deployment->job_id(), deployment->job_version());
}

}  // namespace

void MultiregionWatcher::begin(const State& state) {
    state.deployments.each([&](std::string_view, const DeploymentPtr& one) { watch(state, one->id()); });
}

void MultiregionWatcher::changed(const Effects& effects) {
    for (const auto& id : effects.deployments) watch(*effects.state, id);
}

void MultiregionWatcher::watch(const State& state, const std::string& deployment_id) {
    if (!multiregion_job(state, state.deployment(deployment_id))) return;
    const std::lock_guard lock(mutex_);
    if (watched_.insert(deployment_id).second) term_.post([this, deployment_id] { poll(deployment_id); });
}

void MultiregionWatcher::poll_later(const std::string& deployment_id) {
    term_.after(kRegionPollNs, [this, deployment_id] { poll(deployment_id); });
}

void MultiregionWatcher::poll(const std::string& deployment_id) {
    const auto state = replica_.store.snapshot();
    const auto job = multiregion_job(*state, state->deployment(deployment_id));
    if (!job) {
        const std::lock_guard lock(mutex_);
        watched_.erase(deployment_id);
        return;
    }
    auto* cluster = cluster_.load();
    if (!cluster) return poll_later(deployment_id);
    const auto& regions = job->multiregion().regions();
    // Each RPC callback holds a reference to `statuses`, so the deleter calls decide() after the last region
    // has responded.
    const std::shared_ptr<std::vector<std::string>> statuses(
        new std::vector<std::string>(static_cast<size_t>(regions.size())),
        [this, self = term_.shared_from_this(), deployment_id](std::vector<std::string>* all) {
            term_.post([this, deployment_id, result = *all] { decide(deployment_id, result); });
            delete all;
        });
    cluster::RolloutProgressRequest request;
    request.mutable_query()->set_namespace_(job->namespace_());
    request.set_job_id(job->id());
    request.set_digest(multiregion_digest(*job));
    for (int i = 0; i < regions.size(); ++i) {
        if (regions[i].name() == replica_.region) continue;
        request.mutable_query()->set_region(regions[i].name());
        ports::call<cluster::RolloutProgressResponse>(
            *cluster, "Rollouts.Progress", request,
            [statuses, i](const Result<cluster::RolloutProgressResponse>& result) {
                if (result) (*statuses)[static_cast<size_t>(i)] = result->status();
            });
    }
}

void MultiregionWatcher::decide(const std::string& deployment_id, std::vector<std::string> statuses) {
    const auto state = replica_.store.snapshot();
    const auto deployment = state->deployment(deployment_id);
    const auto job = multiregion_job(*state, deployment);
    if (!job) return poll_later(deployment_id);
    std::string_view step;
    for (int i = 0; i < job->multiregion().regions_size(); ++i) {
        if (job->multiregion().regions(i).name() != replica_.region) continue;
        statuses[static_cast<size_t>(i)] = deployment->status();
        step = multiregion_step(job->multiregion().strategy(), statuses, static_cast<size_t>(i));
    }
    if (step.empty()) return poll_later(deployment_id);
    cmd::Command command;
    auto& update = *command.mutable_deployment_update();
    if (step == model::kDeploymentFailed) {
        update = failure_of(replica_, *state, *deployment, "Failed because of an error in peer region");
    } else {
        update.mutable_update()->set_deployment_id(deployment_id);
        update.mutable_update()->set_status(std::string(step));
        update.mutable_update()->set_description(step == model::kDeploymentRunning
                                                     ? running_description(*deployment)
                                                     : "Deployment completed successfully");
        *update.mutable_eval() = deployment_eval(replica_.runtime, *job, *deployment);
    }
    term_.propose(std::move(command),
                  [this, deployment_id](const Result<uint64_t>&) { poll_later(deployment_id); });
}

}  // namespace drover::server
