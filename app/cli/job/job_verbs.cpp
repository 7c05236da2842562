// SPDX-License-Identifier: Apache-2.0
// The smaller job verbs: stop, eval, revert, inspect, history, allocs, deployments.
#include <set>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/job_submit.h"
#include "cli/job/monitor.h"
#include "cli/output/diff_text.h"
#include "cli/output/show.h"
#include "model/status.h"
#include "proto/cluster/dispatch.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

int stop_children(Invocation& in, api::Client& client, const JobName& parent, bool parent_exists) {
    const api::QueryParams query = {{"namespace", parent.namespace_name},
                                    {"parent", parent.id},
                                    {"purge", true_or_false(in.on("purge"))}};
    int64_t stopped = 0;
    for (bool more = true; more;) {
        auto reply = client.erase("/v1/jobs/children", query);
        cluster::StopChildrenResponse response;
        if (auto done = reply ? model::json::decode(reply->body, response) : Status(reply.error()); !done)
            return fail(in, "Error stopping the children of job {}: {}", quoted(parent.id), done.error());
        stopped += response.stopped();
        more = response.more();
        if (more) in.io.warn_line(fmt::format("Stopped {} children so far", stopped));
    }
    if (stopped == 0 && !parent_exists)
        return fail(in,
                    "No job or waiting children found for the ID {} in namespace {}. -children needs the "
                    "whole ID and one namespace",
                    quoted(parent.id),
                    quoted(parent.namespace_name.empty() ? "default" : parent.namespace_name));
    in.io.line(fmt::format("Stopped job {} and {} waiting {}", quoted(parent.id), stopped,
                           stopped == 1 ? "child" : "children"));
    return kExitOk;
}

int stop_one(Invocation& in, api::Client& client, const std::string& wanted) {
    // A search by prefix would list every child, and could not name a parent that has been purged.
    auto name = in.on("children") ? JobName{wanted, client.options().namespace_name, true}
                                  : resolve_job(in, client, wanted, "Error querying job prefix");
    if (!name) return kExitError;
    if (!name->exact && !in.on("yes")) {
        auto refused = refusal(in, fmt::format("Are you sure you want to stop job {}?", quoted(name->id)),
                               "Cancelling job stop");
        if (refused) return *refused;
    }
    api::QueryParams query = {{"namespace", name->namespace_name},
                              {"purge", in.on("purge") ? "true" : "false"},
                              {"global", in.on("global") ? "true" : "false"},
                              {"eval_priority", std::to_string(in.number("eval-priority"))},
                              {"no_shutdown_delay", in.on("no-shutdown-delay") ? "true" : "false"}};
    auto reply = client.erase(job_path(name->id), query);
    cluster::JobDeregisterResponse response;
    auto done = reply ? model::json::decode(reply->body, response) : Status(reply.error());
    if (!done) return fail(in, "Error deregistering job with id {} err: {}", wanted, done.error());
    if (in.on("children")) return stop_children(in, client, *name, response.job_modify_index() != 0);
    if (name->waiting_children > 0)
        in.io.warn_line(
            fmt::format("Children that wait to start: {}. To stop them too, run: drover job stop "
                        "-namespace {} -children {}",
                        name->waiting_children, name->namespace_name, quoted(name->id)));
    // Of a detached stop, and of periodic and parameterized jobs, nothing is left to follow.
    if (response.eval_id().empty()) return kExitOk;
    if (in.on("detach")) {
        in.io.line(response.eval_id());
        return kExitOk;
    }
    return monitor_eval(in, client, response.eval_id());
}

int job_stop(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    int code = kExitOk;
    for (const auto& wanted : in.args) code = std::max(code, stop_one(in, *client, wanted));
    return code;
}

int job_eval(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    cluster::JobEvaluateRequest request;
    request.set_job_id(name->id);
    request.mutable_eval_options()->set_force_reschedule(in.on("force-reschedule"));
    cluster::JobRegisterResponse response;
    auto sent = client->put_message(job_path(name->id, "/evaluate"), request, response,
                                    {{"namespace", name->namespace_name}});
    if (!sent) return fail(in, "Error evaluating job: {}", sent.error());
    if (in.on("detach")) {
        in.io.line(fmt::format("Created eval ID: {} ", quoted(limit_id(response.eval_id(), id_length(in)))));
        return kExitOk;
    }
    return monitor_eval(in, *client, response.eval_id());
}

int job_revert(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    auto version = parse_uint(in.args[1]);
    if (!version) {
        cluster::JobVersionsResponse kept;
        auto got =
            client->get_message(job_path(name->id, "/versions"), kept, {{"namespace", name->namespace_name}});
        if (!got) return fail(in, "Error retrieving job versions: {}", got.error());
        for (const auto& job : kept.versions())
            if (job.has_version_tag() && job.version_tag().name() == in.args[1]) version = job.version();
        if (!version)
            return fail(
                in,
                "{} is neither a number nor a tag of job {}. To list its versions, run `drover job history`",
                quoted(in.args[1]), quoted(name->id));
    }
    cluster::JobRevertRequest request;
    request.set_job_id(name->id);
    request.set_policy_override(in.on("policy-override"));
    request.set_job_version(*version);
    cluster::JobRegisterResponse response;
    auto sent = client->put_message(job_path(name->id, "/revert"), request, response,
                                    {{"namespace", name->namespace_name}});
    if (!sent) return fail(in, "Error reverting job: {}", sent.error());
    print_warnings(in, response.warnings());
    if (response.eval_id().empty())
        in.io.line(fmt::format("Reverted job {} to version {}", quoted(name->id), *version));
    return follow(in, *client, response.eval_id());
}

// One version of a job as it was written, and with -with-vars how to submit that again.
int show_source(Invocation& in, api::Client& client, const JobName& name, uint64_t version) {
    model::JobSubmission submission;
    auto got = client.get_message(job_path(name.id, "/submission"), submission,
                                  {{"namespace", name.namespace_name}, {"version", std::to_string(version)}});
    if (!got) return fail(in, "Error retrieving the submitted job file: {}", got.error());
    in.io.data_line(trim(submission.source()));
    if (!in.on("with-vars")) return kExitOk;
    std::map<std::string, std::string> variables(submission.variable_flags().begin(),
                                                 submission.variable_flags().end());
    std::string flags;
    for (const auto& [key, value] : variables)
        flags += fmt::format("-var '{}={}' ", key, replace_all(value, "'", "'\\''"));
    const bool file = !trim(submission.variables()).empty();
    in.io.warn_line(
        fmt::format("\nTo run this job as it was submitted:\n\n    drover job inspect -hcl -version {} {} | "
                    "drover job run {}{}{}-",
                    version, name.id, submission.format() == "json" ? "-json " : "", flags,
                    file ? "-var-file variables.hcl " : ""));
    if (file) in.io.warn_line(fmt::format("\nvariables.hcl:\n\n{}", trim(submission.variables())));
    return kExitOk;
}

int job_inspect(Invocation& in) {
    if (in.on("hcl") && in.on("json")) return fail_text(in, "-hcl and -json cannot be combined");
    if (in.on("with-vars") && !in.on("hcl")) return fail_text(in, "-with-vars requires -hcl");
    if (in.args.empty() && !wants_data(in)) return usage_error(in, in.command().args.error);
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.args.empty()) {
        auto reply = client->get("/v1/jobs");
        if (!reply) return fail(in, "Error querying jobs: {}", reply.error());
        return print_data(in, reply->body);
    }
    auto name = resolve_job(in, *client, in.args[0], "Error inspecting job");
    if (!name) return kExitError;
    api::QueryParams scope = {{"namespace", name->namespace_name}};
    model::Job job;
    if (in.given("version")) {
        cluster::JobVersionsResponse versions;
        if (auto got = client->get_message(job_path(name->id, "/versions"), versions, scope); !got)
            return fail(in, "Error inspecting job: {}", got.error());
        const model::Job* found = nullptr;
        for (const auto& item : versions.versions())
            if (static_cast<int64_t>(item.version()) == in.number("version")) found = &item;
        if (!found)
            return fail(in, "Job {} has no version {}. To list its versions, run `drover job history`",
                        quoted(name->id), in.number("version"));
        job = *found;
    } else if (auto got = client->get_message(job_path(name->id), job, scope); !got) {
        return fail(in, "Error inspecting job: {}", got.error());
    }
    if (in.on("hcl")) return show_source(in, *client, *name, job.version());
    // With -json or -t it is the job itself; else in the shape that `job run -json` takes.
    auto json = model::json::encode(job, {.view = model::json::View::Api});
    return print_data(in, wants_data(in) ? json : fmt::format("{{\"Job\":{}}}", json));
}

// Returns how each version's latest deployment went, as far as the servers still know.
std::map<uint64_t, std::string> deployment_results(api::Client& client, const JobName& name) {
    auto deployments = get_list<model::Deployment>(client, job_path(name.id, "/deployments"),
                                                   {{"namespace", name.namespace_name}})
                           .value_or(std::vector<model::Deployment>());
    std::ranges::sort(deployments, {}, &model::Deployment::create_index);
    std::map<uint64_t, std::string> results;
    std::set<uint64_t> rollbacks;
    for (const auto& deployment : deployments) {
        const uint64_t version = deployment.job_version();
        const auto& description = deployment.status_description();
        const size_t rollback = description.find(" - rolling back");
        if (rollback != std::string::npos) rollbacks.insert(version + 1);
        results[version] = deployment.status() == model::kDeploymentFailed ? description.substr(0, rollback)
                                                                           : deployment.status();
        if (rollbacks.contains(version)) results[version] += " (an automatic rollback)";
    }
    return results;
}

int job_history(Invocation& in) {
    const bool diffs = in.on("p");
    const bool by_tag = in.given("diff-tag");
    const bool by_version = in.given("diff-version");
    if ((by_tag || by_version) && !diffs) return fail_text(in, "-diff-tag and -diff-version require -p");
    if (by_tag && by_version) return fail_text(in, "-diff-tag and -diff-version cannot be combined");
    auto client = make_client(in);
    if (!client) return kExitError;
    auto name = resolve_job(in, *client, in.args[0], "Error listing jobs");
    if (!name) return kExitError;
    api::QueryParams query = {{"namespace", name->namespace_name}, {"diffs", true_or_false(diffs)}};
    if (by_tag) query.emplace_back("diff_tag", in.text("diff-tag"));
    if (by_version) query.emplace_back("diff_version", in.text("diff-version"));
    auto reply = client->get(job_path(name->id, "/versions"), query);
    if (!reply) return fail(in, "Error retrieving job versions: {}", reply.error());
    cluster::JobVersionsResponse versions;
    if (auto decoded = model::json::decode(reply->body, versions); !decoded)
        return fail(in, "Error retrieving job versions: {}", decoded.error());
    const bool all = !in.given("version");
    if (wants_data(in) && all) return print_data(in, model::json::encode_list(versions.versions()));
    // Each has a diff but the one they are compared with; without one named, that is the oldest.
    auto compared = [&](const model::Job& job) {
        if (by_version) return static_cast<int64_t>(job.version()) != in.number("diff-version");
        return !by_tag || job.version_tag().name() != in.text("diff-tag");
    };
    const auto results =
        in.io.out_is_terminal ? deployment_results(*client, *name) : std::map<uint64_t, std::string>();
    bool any = false;
    auto next_diff = versions.diffs().begin();
    for (const auto& job : versions.versions()) {
        const bool has_diff = next_diff != versions.diffs().end() && compared(job);
        const auto* diff = has_diff ? &*next_diff++ : nullptr;
        if (!all && static_cast<int64_t>(job.version()) != in.number("version")) continue;
        if (wants_data(in)) return print_data(in, model::json::encode(job));
        if (std::exchange(any, true)) in.io.line("");
        KeyValues pairs = {{"Version", std::to_string(job.version())},
                           {"Stable", job.stable() ? "true" : "false"},
                           {"Submit Date", format_time(job.submit_time())}};
        if (results.contains(job.version())) pairs.emplace_back("Deployment", results.at(job.version()));
        if (!job.submitter().empty()) pairs.emplace_back("Submitter", job.submitter());
        if (!job.version_tag().name().empty()) pairs.emplace_back("Tag Name", job.version_tag().name());
        if (const auto& about = job.version_tag().description(); !about.empty())
            pairs.emplace_back("Tag Description", about);
        auto text = key_values(pairs);
        if (diffs && diff && diff->type() != "None")
            text += fmt::format("\nDiff        = \n{}", diff_text(*diff, {false, in.io.colour}));
        if (in.on("full"))
            text += "\nFull        = JSON Job:\n" +
                    model::json::encode_value(*model::json::parse_value(model::json::encode(job)), 4);
        in.io.line(text);
    }
    return any ? kExitOk : fail(in, "version {} not found", in.text("version"));
}

int job_allocs(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto name = resolve_job(in, *client, in.args[0], "Error listing jobs");
    if (!name) return kExitError;
    api::QueryParams query = {{"namespace", name->namespace_name}, {"all", in.on("all") ? "true" : "false"}};
    auto reply = client->get(job_path(name->id, "/allocations"), query);
    if (!reply) return fail(in, "Error retrieving allocations: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    auto allocs = read_list<model::AllocationListStub>(reply->body);
    if (!allocs) return fail(in, "Error retrieving allocations: {}", allocs.error());
    in.io.line(allocs_table(*allocs, {id_length(in) == kFullId, in.io.clock(), true, in.io.out_is_terminal}));
    return kExitOk;
}

int job_deployments(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto name = resolve_job(in, *client, in.args[0], "Error listing jobs");
    if (!name) return kExitError;
    api::QueryParams query = {{"namespace", name->namespace_name}, {"all", in.on("all") ? "true" : "false"}};
    if (in.on("latest")) {
        auto reply = client->get(job_path(name->id, "/deployment"), query);
        if (!reply) return fail(in, "Error retrieving deployments: {}", reply.error());
        if (wants_data(in)) return print_data(in, reply->body);
        if (trim(reply->body) == "null") return in.io.line("No deployment found"), kExitOk;
        model::Deployment deployment;
        if (auto decoded = model::json::decode(reply->body, deployment); !decoded)
            return fail(in, "Error retrieving deployments: {}", decoded.error());
        in.io.line(
            deployment_text(deployment, {id_length(in) == kFullId, in.io.clock()}, in.io.bold("Deployed")));
        return kExitOk;
    }
    auto reply = client->get(job_path(name->id, "/deployments"), query);
    if (!reply) return fail(in, "Error retrieving deployments: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    auto deployments = read_list<model::Deployment>(reply->body);
    if (!deployments) return fail(in, "Error retrieving deployments: {}", deployments.error());
    in.io.line(deployments_table(*deployments, id_length(in)));
    return kExitOk;
}

}  // namespace

std::vector<Command> job_commands() {
    return {
        {.name = "job stop",
         .synopsis = "Stops jobs and their allocations",
         .usage = "[options] <job> [<job>...]",
         .flags = {kDetach,
                   kVerbose,
                   kYes,
                   {"purge", kBool, "Also delete the job from the cluster's state."},
                   {"children", kBool,
                    "Also stop the waiting children of a parameterized or periodic job, and purge those that "
                    "never ran. Needs the job's whole ID."},
                   {"global", kBool, "Stop a multi-region job in all of its regions."},
                   {"no-shutdown-delay", kBool, "Ignore the shutdown_delay of groups and tasks."},
                   {"eval-priority", kInt, "The evaluation's priority. Default: the job's priority."}},
         .args = {1, kUnlimitedArgs, "This command takes at least one argument: <job>"},
         .run = job_stop,
         .destroys_work = true},
        {.name = "job inspect",
         .synopsis = "Prints a job's specification",
         .usage = "[options] [<job>]",
         .description = "The output is API JSON, or the original job file with -hcl.",
         .flags = {kJson,
                   kTemplate,
                   {"hcl", kBool, "Print the job file that was submitted."},
                   {"with-vars", kBool,
                    "With -hcl, also show how to submit the job with its original variables."},
                   {"version", kInt, "The job version to print. Default: the current version."}},
         .args = {0, 1, "This command takes one argument: <job>"},
         .run = job_inspect},
        {.name = "job history",
         .synopsis = "Lists a job's versions",
         .usage = "[options] <job>",
         .flags = {{"p", kBool, "Show the changes in each version."},
                   {"full", kBool, "Also print each version as JSON."},
                   {"diff-version", kInt, "With -p, compare with this version instead of the previous one."},
                   {"diff-tag", kText, "With -p, compare with the version that has this tag."},
                   {"version", kInt, "Show only this version."},
                   kJson,
                   kTemplate},
         .args = one_argument("<job>"),
         .run = job_history},
        {.name = "job allocs",
         .synopsis = "Lists the allocations of a job",
         .usage = "[options] <job>",
         .flags = {{"all", kBool, "Include allocations of an earlier job with the same ID."},
                   kVerbose,
                   kJson,
                   kTemplate},
         .args = one_argument("<job>"),
         .run = job_allocs},
        {.name = "job deployments",
         .synopsis = "Lists the deployments of a job",
         .usage = "[options] <job>",
         .flags = {{"latest", kBool, "Show only the latest deployment, in detail."},
                   {"all", kBool, "Include deployments of an earlier job with the same ID."},
                   kVerbose,
                   kJson,
                   kTemplate},
         .args = one_argument("<job>"),
         .run = job_deployments},
        {.name = "job eval",
         .synopsis = "Creates a new evaluation for a job",
         .usage = "[options] <job_id>",
         .flags = {{"force-reschedule", kBool,
                    "Reschedule failed allocations now, regardless of their reschedule policy."},
                   kDetach,
                   kVerbose},
         .args = one_argument("<job>"),
         .run = job_eval},
        {.name = "job revert",
         .synopsis = "Reverts a job to an earlier version",
         .usage = "[options] <job> <version|tag>",
         .flags = {kPolicyOverride, kDetach, kVerbose},
         .args = {2, 2, "This command takes two arguments: <job> <version>"},
         .run = job_revert,
         .destroys_work = true},
    };
}

}  // namespace drover::cli
