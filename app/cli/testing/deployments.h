// SPDX-License-Identifier: Apache-2.0
// A fake deployment that awaits promotion, and handlers for the RPCs that change it.
#pragma once
#include "api/testing/fake_ports.h"
#include "proto/cluster/rollouts.pb.h"

namespace drover::cli::testing {

inline model::Deployment waiting_deployment() {
    model::Deployment deployment;
    deployment.set_id("12ea1e09-0000-4000-8000-000000000001");
    deployment.set_job_id("can");
    deployment.set_job_version(1);
    deployment.set_status("running");
    deployment.set_status_description("Deployment is running but requires manual promotion");
    auto& group = (*deployment.mutable_task_groups())["g"];
    group.set_auto_revert(true);
    group.set_desired_total(2);
    group.set_desired_canaries(1);
    group.set_placed_allocs(1);
    group.set_healthy_allocs(1);
    group.set_require_progress_by(1'795'248'900'000'000'000);
    return deployment;
}

inline void fake_deployments(api::testing::FakeCluster& fake) {
    using cluster::DeploymentUpdateResponse;
    const auto respond = [](const std::string& id,
                            std::string_view what) -> Result<DeploymentUpdateResponse> {
        if (id != waiting_deployment().id())
            return make_error(Code::FailedPrecondition, "can't {} terminal deployment", what);
        DeploymentUpdateResponse response;
        response.set_eval_id("13d22314-0000-4000-8000-000000000002");
        return response;
    };
    fake.on<cluster::DeploymentPromoteRequest, DeploymentUpdateResponse>(
        "Rollouts.Promote", [respond](const auto& request) -> Result<DeploymentUpdateResponse> {
            for (const auto& group : request.groups())
                if (group != "g")
                    return make_error(Code::InvalidArgument, "the deployment has no task group {:?}", group);
            return respond(request.deployment_id(), "promote");
        });
    fake.on<cluster::DeploymentPauseRequest, DeploymentUpdateResponse>(
        "Rollouts.Pause", [respond](const auto& request) {
            return respond(request.deployment_id(), request.pause() ? "pause" : "resume");
        });
    fake.on<cluster::DeploymentFailRequest, DeploymentUpdateResponse>(
        "Rollouts.Fail", [respond](const auto& request) {
            auto response = respond(request.deployment_id(), "fail");
            if (response) response->set_reverted_job_version(0);
            return response;
        });
    fake.on<cluster::DeploymentFailRequest, DeploymentUpdateResponse>(
        "Rollouts.Unblock",
        [respond](const auto& request) { return respond(request.deployment_id(), "unblock"); });
}

}  // namespace drover::cli::testing
