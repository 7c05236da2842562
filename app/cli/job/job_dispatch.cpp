// SPDX-License-Identifier: Apache-2.0
// `job dispatch` and `job periodic force`, which launch child jobs.
#include "base/clock.h"
#include "cli/framework/resolver.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/job_run_wait.h"
#include "cli/job/job_submit.h"
#include "cli/job/monitor.h"
#include "model/json/json.h"
#include "proto/cluster/dispatch.pb.h"

namespace drover::cli {
namespace {

int wait_for_dispatched(Invocation& in, api::ClientOptions options, const JobName& name) {
    options.namespace_name = name.namespace_name;  // the user may have given "*"
    auto client = api::Client::create(std::move(options));
    model::Job job;
    if (const auto read = client ? client->get_message(job_path(name.id), job) : Status(client.error());
        !read)
        return fail(in, "Error reading job {}: {}", quoted(name.id), read.error());
    if (const auto why = cannot_wait_for(job); !why.empty()) return fail_text(in, why);
    return wait_for_job(in, *client, name.id, job.job_modify_index());
}

int job_dispatch(Invocation& in) {
    if (in.on("wait") && in.on("detach")) return fail(in, "-wait and -detach cannot be combined");
    cluster::JobDispatchRequest request;
    for (const auto& pair : in.list("meta")) {
        const size_t equals = pair.find('=');
        (*request.mutable_meta())[pair.substr(0, equals)] = pair.substr(equals + 1);
    }
    const auto source = in.given("payload") ? in.text("payload") : in.args.size() > 1 ? in.args[1] : "";
    if (in.given("payload") && in.args.size() > 1)
        return fail_text(in, "The payload is given twice: as an argument and with -payload");
    if (!source.empty()) {
        constexpr uint64_t kPayloadBytesRead = 1 << 20;  // the servers enforce the actual limit
        auto payload = read_input(in, source, kPayloadBytesRead);
        if (!payload) return fail(in, "Error reading input data: {}", payload.error());
        request.set_payload(std::move(*payload));
    }
    request.set_id_prefix_template(in.text("id-prefix-template"));
    request.set_policy_override(in.on("policy-override"));
    request.set_priority(in.number("priority"));
    auto client = make_client(in);
    if (!client) return kExitError;
    auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    request.set_job_id(name->id);
    api::QueryParams query = {{"namespace", name->namespace_name}};
    if (in.given("idempotency-token")) query.emplace_back("idempotency_token", in.text("idempotency-token"));
    cluster::JobDispatchResponse response;
    auto sent = client->put_message(job_path(name->id, "/dispatch"), request, response, query);
    if (!sent) return fail(in, "Failed to dispatch job: {}", sent.error());
    print_warnings(in, response.warnings());
    KeyValues pairs = {{"Dispatched Job ID", response.dispatched_job_id()}};
    if (!response.eval_id().empty())
        pairs.emplace_back("Evaluation ID", limit_id(response.eval_id(), id_length(in)));
    in.io.line(key_values(pairs));
    ui_hint(in, *client, "View this job",
            fmt::format("/ui/jobs/{}@{}", response.dispatched_job_id(), name->namespace_name));
    if (!in.on("detach") && !response.eval_id().empty()) {
        in.io.line("");
        const int placed = monitor_eval(in, *client, response.eval_id());
        if (!in.on("wait") || placed == kExitError) return placed;
    }
    if (!in.on("wait")) return kExitOk;
    return wait_for_dispatched(in, client->options(), {response.dispatched_job_id(), name->namespace_name});
}

int job_periodic_force(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    auto reply =
        client->put(job_path(name->id, "/periodic/force"), "", {{"namespace", name->namespace_name}});
    cluster::PeriodicForceResponse response;
    auto done = reply ? model::json::decode(reply->body, response) : Status(reply.error());
    if (!done) return fail(in, "Error forcing periodic job {}: {}", quoted(name->id), done.error());
    if (!in.on("detach")) return monitor_eval(in, *client, response.eval_id());
    in.io.line("Force periodic successful\nEvaluation ID: " + response.eval_id());
    return kExitOk;
}

}  // namespace

std::vector<Command> job_dispatch_commands() {
    return {
        {.name = "job dispatch",
         .synopsis = "Runs an instance of a parameterized job",
         .usage = "[options] <parameterized job> [<input source>]",
         .description = "Creates a child job and prints its ID. The input source is a file with the payload, "
                        "or \"-\" for standard input.",
         .flags =
             {{"meta", kMap, "Metadata for the dispatched job."},
              {"payload", kText, "The payload file, as an alternative to the second argument."},
              {"idempotency-token", kText,
               "If a job was already dispatched with this token, return it instead of creating another."},
              {"id-prefix-template", kText, "A string to insert before the timestamp in the new job's ID."},
              {"priority", kInt, "The new job's priority. Default: the parent job's priority."},
              kPolicyOverride,
              kDetach,
              {"wait", kBool,
               "Wait for the job to finish. Exit with 3 if it fails, as `job run -wait` does."},
              kVerbose,
              kUi},
         .args = {1, 2, "This command takes one or two arguments: <parameterized job> [input source]"},
         .run = job_dispatch},
        {.name = "job periodic force",
         .synopsis = "Launches a periodic job now",
         .usage = "[options] <job id>",
         .description =
             "Launches the job even if an earlier instance is still running. The schedule does not change.",
         .flags = {kDetach, kVerbose},
         .args = one_argument("<job id>"),
         .run = job_periodic_force},
    };
}

}  // namespace drover::cli
