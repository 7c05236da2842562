// SPDX-License-Identifier: Apache-2.0
// The `deployment` commands and `job promote`.
#include "cli/framework/namespace_hint.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/monitor.h"
#include "cli/output/show.h"
#include "model/status.h"
#include "proto/cluster/rollouts.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// Resolves the ID prefix in the first argument. Prints an error unless it matches exactly one deployment.
std::optional<model::Deployment> find_deployment(Invocation& in, api::Client& client) {
    // A job's name stands for its latest deployment.
    if (model::Deployment latest; names_job(client, in.args[0], "/v1/deployments") &&
                                  client.get_message(job_path(in.args[0], "/deployment"), latest) &&
                                  !latest.id().empty())
        return latest;
    auto found = find_by_id<model::Deployment>(in, client, "/v1/deployments", in.args[0],
                                               "Error retrieving deployment");
    if (!found) return std::nullopt;
    if (found->size() == 1) return std::move(found->front());
    if (found->empty())
        fail(in, "Error retrieving deployment: Deployment ID {} matched no deployments", quoted(in.args[0]));
    else
        fail(in, "Prefix matched multiple deployments\n\n{}", deployments_table(*found, kFullId));
    return std::nullopt;
}

std::string deployment_path(std::string_view action, const model::Deployment& deployment) {
    return fmt::format("/v1/deployment/{}/{}", action, deployment.id());
}

int promote_one(Invocation& in, api::Client& client, const model::Deployment& deployment,
                std::string_view job_suffix) {
    cluster::DeploymentPromoteRequest request;
    request.set_deployment_id(deployment.id());
    const auto groups = in.list("group");
    request.mutable_groups()->Assign(groups.begin(), groups.end());
    request.set_all(groups.empty());
    cluster::DeploymentUpdateResponse response;
    const auto sent = client.put_message(deployment_path("promote", deployment), request, response);
    if (!sent)
        return fail(in, "Error promoting deployment {}{}: {}", quoted(deployment.id()), job_suffix,
                    sent.error());
    return follow(in, client, response.eval_id());
}

int set_paused(Invocation& in, bool pause) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto deployment = find_deployment(in, *client);
    if (!deployment) return kExitError;
    cluster::DeploymentPauseRequest request;
    request.set_deployment_id(deployment->id());
    request.set_pause(pause);
    cluster::DeploymentUpdateResponse response;
    if (auto sent = client->put_message(deployment_path("pause", *deployment), request, response); !sent)
        return fail(in, "Error {} deployment: {}", pause ? "pausing" : "resuming", sent.error());
    in.io.line(fmt::format("Deployment {} {}", quoted(deployment->id()), pause ? "paused" : "resumed"));
    return pause ? kExitOk : follow(in, *client, response.eval_id());
}

int deployment_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    if (in.given("filter")) query.emplace_back("filter", in.text("filter"));
    auto reply = client->get("/v1/deployments", query);
    if (!reply) return fail(in, "Error retrieving deployments: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    auto deployments = read_list<model::Deployment>(reply->body);
    if (!deployments) return fail(in, "Error retrieving deployments: {}", deployments.error());
    if (deployments->empty()) warn_of_unknown_namespace(in, *client);
    in.io.line(deployments_table(*deployments, id_length(in)));
    return kExitOk;
}

int deployment_status(Invocation& in) {
    if (in.args.empty()) return deployment_list(in);
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto found = find_deployment(in, *client);
    if (!found) return kExitError;
    if (wants_data(in)) return print_data(in, model::json::encode(*found));
    if (in.on("monitor")) {
        in.io.line(fmt::format("{}: Monitoring deployment {}", format_time(in.io.clock()),
                               quoted(limit_id(found->id(), id_length(in)))));
        auto status = monitor_deployment(in, *client, found->id(), "");
        if (!status) return fail(in, "Error monitoring deployment: {}", status.error());
        return *status == model::kDeploymentSuccessful ? kExitOk : kExitError;
    }
    in.io.line(deployment_text(*found, {id_length(in) == kFullId, in.io.clock()}, in.io.bold("Deployed")));
    ui_hint(in, *client, "View all deployments for this job",
            fmt::format("/ui/jobs/{}/deployments", found->job_id()));
    return kExitOk;
}

int deployment_promote(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto deployment = find_deployment(in, *client);
    return deployment ? promote_one(in, *client, *deployment, "") : kExitError;
}

int job_promote(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto job = resolve_job(in, *client, in.args[0], "Error querying job");
    if (!job) return kExitError;
    const auto reply = client->get(job_path(job->id, "/deployment"), {{"namespace", job->namespace_name}});
    if (!reply) return fail(in, "Error retrieving deployments: {}", reply.error());
    model::Deployment latest;
    if (reply->body != "null")
        if (auto read = model::json::decode(reply->body, latest); !read)
            return fail(in, "Error retrieving deployments: {}", read.error());
    if (latest.id().empty()) return fail(in, "Job {} has no deployment to promote", quoted(job->id));
    return promote_one(in, *client, latest, fmt::format(" for job {}", quoted(job->id)));
}

int deployment_pause(Invocation& in) {
    return set_paused(in, true);
}

int deployment_resume(Invocation& in) {
    return set_paused(in, false);
}

int deployment_fail(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto deployment = find_deployment(in, *client);
    if (!deployment) return kExitError;
    cluster::DeploymentFailRequest request;
    request.set_deployment_id(deployment->id());
    cluster::DeploymentUpdateResponse response;
    if (auto sent = client->put_message(deployment_path("fail", *deployment), request, response); !sent)
        return fail(in, "Error failing deployment: {}", sent.error());
    auto text = fmt::format("Deployment {} failed", quoted(deployment->id()));
    if (response.has_reverted_job_version())
        text += fmt::format("; its job reverts to version {}", response.reverted_job_version());
    in.io.line(text);
    const int code = follow(in, *client, response.eval_id());
    // follow() reports a failed deployment as an error, but failing it is the purpose of this command.
    return in.on("detach") || code != kExitError ? code : kExitOk;
}

int deployment_unblock(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto deployment = find_deployment(in, *client);
    if (!deployment) return kExitError;
    const auto reply = client->put(deployment_path("unblock", *deployment), "{}");
    if (!reply) return fail(in, "Error unblocking deployment: {}", reply.error());
    in.io.line(fmt::format("Deployment {} unblocked", quoted(deployment->id())));
    return kExitOk;
}

}  // namespace

std::vector<Command> deployment_commands() {
    const Flag promote_group{"group", kList, "Promote only this task group. Default: all groups."};
    return {
        {.name = "deployment list",
         .synopsis = "Lists deployments",
         .usage = "[options]",
         .flags = {kVerbose, kJson, kTemplate, kFilter},
         .run = deployment_list},
        {.name = "deployment status",
         .synopsis = "Shows a deployment",
         .usage = "[options] [<deployment id>]",
         .flags = {kVerbose,
                   kJson,
                   kTemplate,
                   kUi,
                   {"monitor", kBool, "Monitor the deployment until it finishes."},
                   {"wait", kDuration, "Has no effect: -monitor uses blocking queries instead of polling."},
                   {"filter", kText, "Without an ID, list only the deployments that match this expression."}},
         .args = {0, 1, "This command takes one argument: <deployment id>"},
         .run = deployment_status},
        {.name = "deployment promote",
         .synopsis = "Promotes a deployment's canaries",
         .usage = "[options] <deployment id>",
         .description = "The canaries replace old allocations, and the rolling update continues. All "
                        "canaries must be healthy.",
         .flags = {promote_group, kDetach, kVerbose},
         .args = one_argument("<deployment id>"),
         .run = deployment_promote},
        {.name = "deployment pause",
         .synopsis = "Pauses a deployment",
         .usage = "[options] <deployment id>",
         .flags = {kVerbose},
         .args = one_argument("<deployment id>"),
         .run = deployment_pause},
        {.name = "deployment resume",
         .synopsis = "Resumes a paused deployment",
         .usage = "[options] <deployment id>",
         .flags = {kDetach, kVerbose},
         .args = one_argument("<deployment id>"),
         .run = deployment_resume},
        {.name = "deployment fail",
         .synopsis = "Marks a deployment as failed",
         .usage = "[options] <deployment id>",
         .description = "Stops the canaries and the rolling update. With auto_revert, the job reverts to its "
                        "last stable version.",
         .flags = {kDetach, kVerbose},
         .args = one_argument("<deployment id>"),
         .run = deployment_fail},
        {.name = "deployment unblock",
         .synopsis = "Completes a deployment that is waiting for other regions",
         .usage = "[options] <deployment id>",
         .flags = {kDetach, kVerbose},
         .args = one_argument("<deployment id>"),
         .run = deployment_unblock},
        {.name = "job promote",
         .synopsis = "Promotes the canaries of a job's latest deployment",
         .usage = "[options] <job id>",
         .flags = {promote_group, kDetach, kVerbose},
         .args = one_argument("<job id>"),
         .run = job_promote},
    };
}

}  // namespace drover::cli
