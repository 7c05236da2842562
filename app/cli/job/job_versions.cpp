// SPDX-License-Identifier: Apache-2.0
// The `job start` and `job tag` commands.
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/job_submit.h"
#include "cli/job/monitor.h"
#include "model/status.h"
#include "proto/cluster/job_versions.pb.h"

namespace drover::cli {
namespace {

std::string tag_path(const JobName& job, const std::string& tag) {
    return job_path(job.id, fmt::format("/versions/{}/tag", api::escape_segment(tag)));
}

int job_start(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    const api::QueryParams scope = {{"namespace", name->namespace_name}};
    cluster::JobRegisterRequest request;
    auto& job = *request.mutable_job();
    if (auto got = client->get_message(job_path(name->id), job, scope); !got)
        return fail(in, "Error querying job: {}", got.error());
    if (!job.stop())
        return fail(in, "Job {} is not stopped. To restart its tasks, run `drover job restart`",
                    quoted(name->id));
    if (model::Deployment last; client->get_message(job_path(name->id, "/deployment"), last, scope) &&
                                last.status() == model::kDeploymentFailed &&
                                last.job_version() + 1 == job.version())
        in.io.error_line(
            fmt::format("Warning: this starts version {0}, whose deployment failed. To run an earlier one, "
                        "see `drover job history {1}`, and run: drover job revert {1} VERSION",
                        last.job_version(), name->id));
    job.set_stop(false);
    job.clear_version_tag();
    request.set_policy_override(in.on("policy-override"));
    request.set_enforce_index(true);
    request.set_job_modify_index(job.job_modify_index());
    // Resubmit the original job file too. Stopping the job created a new version without one, so fetch the
    // file from the previous version.
    model::JobSubmission submission;
    if (job.version() > 0 && client->get_message(job_path(name->id, "/submission"), submission,
                                                 {scope[0], {"version", std::to_string(job.version() - 1)}}))
        *request.mutable_submission() = std::move(submission);
    cluster::JobRegisterResponse response;
    if (auto sent = client->put_message("/v1/jobs", request, response, scope); !sent)
        return fail(in, "Error starting job: {}", sent.error());
    print_warnings(in, response.warnings());
    if (response.eval_id().empty() || in.on("detach")) in.io.line("Job start successful");
    return follow(in, *client, response.eval_id());
}

int job_tag_apply(Invocation& in) {
    if (in.text("name").empty()) return usage_error(in, "A version tag name is required: -name");
    if (in.number("version") < 0) return fail(in, "-version is {}, expected 0 or more", in.number("version"));
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    const api::QueryParams scope = {{"namespace", name->namespace_name}};
    model::Job job;
    if (auto got = client->get_message(job_path(name->id), job, scope); !got)
        return fail(in, "Error querying job: {}", got.error());
    cluster::JobTagRequest request;
    request.set_version(in.given("version") ? static_cast<uint64_t>(in.number("version")) : job.version());
    request.set_description(in.text("description"));
    cluster::JobTagResponse response;
    if (auto sent = client->put_message(tag_path(*name, in.text("name")), request, response, scope); !sent)
        return fail(in, "Error tagging job version: {}", sent.error());
    in.io.line(fmt::format("Job version {} tagged with name {}", request.version(), quoted(response.name())));
    return kExitOk;
}

int job_tag_unset(Invocation& in) {
    if (in.text("name").empty()) return usage_error(in, "A version tag name is required: -name");
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    if (auto sent = client->erase(tag_path(*name, in.text("name")), {{"namespace", name->namespace_name}});
        !sent)
        return fail(in, "Error removing the tag: {}", sent.error());
    in.io.line(fmt::format("Tag {} removed from job {}", quoted(in.text("name")), quoted(name->id)));
    return kExitOk;
}

}  // namespace

std::vector<Command> job_version_commands() {
    const Flag tag{"name", kText, "The tag's name (required)."};
    return {
        {.name = "job start",
         .synopsis = "Starts a stopped job",
         .usage = "[options] <job>",
         .flags = {kPolicyOverride, kDetach, kVerbose},
         .args = one_argument("<job>"),
         .run = job_start},
        {.name = "job tag apply",
         .synopsis = "Tags a job version",
         .usage = "[options] <job>",
         .description = "A tagged version and its job are never garbage-collected. 'job revert' and 'job "
                        "history -diff-tag' accept the tag.",
         .flags = {tag,
                   {"description", kText, "A description of the version."},
                   {"version", kInt, "The version to tag. Default: the latest version."},
                   kVerbose},
         .args = one_argument("<job>"),
         .run = job_tag_apply},
        {.name = "job tag unset",
         .synopsis = "Removes a tag from a job version",
         .usage = "[options] -name <tag> <job>",
         .flags = {tag, kVerbose},
         .args = one_argument("<job>"),
         .run = job_tag_unset},
    };
}

}  // namespace drover::cli
