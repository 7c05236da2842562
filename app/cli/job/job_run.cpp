// SPDX-License-Identifier: Apache-2.0
// job run, job validate, job plan: what takes a job file.
#include "api/client/request_failure.h"
#include "base/clock.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/job_file.h"
#include "cli/job/job_run_wait.h"
#include "cli/job/job_submit.h"
#include "cli/job/monitor.h"
#include "cli/job/queue_command.h"
#include "cli/output/diff_text.h"
#include "cli/output/show.h"
#include "model/canonicalize.h"
#include "model/json/json.h"
#include "model/status.h"
#include "model/validate.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int kExitPlanError = 255;

std::string yellow(const Invocation& in, std::string_view text) {
    return in.io.colour ? paint(text, "33") : std::string(text);
}

int print_job_json(Invocation& in, const model::Job& job) {
    std::string out = "{\n    \"Job\": ";
    model::json::encode_to(out, job, {.view = model::json::View::Output, .indent = 4}, 1);
    in.io.line(out + "\n}");
    return kExitOk;
}

// "Enforcing job modify index 3: job exists with conflicting job modify index: 11", out of the answer's text.
std::string conflict_of(std::string_view text) {
    auto start = text.find("Enforcing job modify index");
    if (start == std::string_view::npos) return std::string(text);
    auto found = text.substr(start);
    auto end = found.find(')');
    return std::string(end == std::string_view::npos ? found : found.substr(0, end));
}

std::string job_ui_path(const model::Job& job) {
    return fmt::format("/ui/jobs/{}@{}", job.id(), job.namespace_().empty() ? "default" : job.namespace_());
}

int job_run(Invocation& in) {
    cluster::JobRegisterRequest request;
    auto& job = *request.mutable_job();
    if (auto read = read_job_file(in, in.args[0], job, *request.mutable_submission()); !read)
        return fail_text(in, read.error());
    if (in.given("consul-namespace")) job.set_consul_namespace(in.text("consul-namespace"));
    if (in.on("output")) return print_job_json(in, job);
    if (in.on("wait")) {
        if (in.on("detach")) return fail(in, "-wait and -detach cannot be combined");
        if (auto why = cannot_wait_for(job); !why.empty()) return fail_text(in, why);
    }

    auto client = make_client_for(in, job);
    if (!client) return kExitError;
    auto check_index = in.text("check-index");
    if (!check_index.empty()) {
        auto index = parse_uint(check_index);
        if (!index)
            return fail(in, "Error parsing check-index value {}: expected a number", quoted(check_index));
        request.set_enforce_index(true);
        request.set_job_modify_index(*index);
    }
    add_config_places(in.args[0], request.submission(), *request.mutable_config_places());
    request.set_policy_override(in.on("policy-override"));
    request.set_preserve_counts(in.on("preserve-counts"));
    request.set_preserve_resources(in.on("preserve-resources"));
    request.set_take_over(in.on("take-over"));
    request.set_eval_priority(in.number("eval-priority"));

    cluster::JobRegisterResponse response;
    if (auto sent = client->put_message("/v1/jobs", request, response); !sent) {
        if (api::request_reason(sent.error()) != ErrorReason::JobIndexConflict)
            return fail(in, "Error submitting job: {}", sent.error());
        in.io.error_line(conflict_of(sent.error().message()));
        return fail(in, "Job not updated");
    }
    print_warnings(in, response.warnings());
    bool parameterized = model::is_parameterized(job);
    bool periodic = model::is_periodic(job);
    if (in.on("detach") || periodic || parameterized || response.eval_id().empty()) {
        in.io.line("Job registration successful");
        if (model::is_periodic_active(job) && !parameterized)
            in.io.line("Approximate next launch time: " + next_launch_text(job.periodic(), in.io.clock()));
        if (!periodic && !parameterized && !response.eval_id().empty())
            in.io.line("Evaluation ID: " + response.eval_id());
        ui_hint(in, *client, "View this job", job_ui_path(job));
        return kExitOk;
    }
    ui_hint(in, *client, "View this job", job_ui_path(job));
    const int placed = monitor_eval(in, *client, response.eval_id());
    if (!in.on("wait") || placed == kExitError) return placed;
    return wait_for_job(in, *client, job.id(), response.job_modify_index());
}

int job_validate(Invocation& in) {
    model::Job job;
    model::JobSubmission submission;
    if (auto read = read_job_file(in, in.args[0], job, submission); !read) return fail_text(in, read.error());
    auto client = make_client_for(in, job);
    if (!client) return kExitPlanError;
    cluster::JobPlanRequest request;
    *request.mutable_job() = job;
    add_config_places(in.args[0], submission, *request.mutable_config_places());
    cluster::JobValidateResponse response;
    auto asked = client->put_message("/v1/validate/job", request, response);
    if (!asked) {
        // Without an agent the job itself can still be checked.
        print_warning(
            in, "The driver configuration was not validated, because the request to the agent failed.\n{}\n",
            asked.error());
        response.set_warnings(model::format_warnings(model::job_warnings(job)));
        model::canonicalize(job);
        if (auto valid = model::validate(job); !valid) response.set_error(valid.error().message());
    }
    if (!response.error().empty()) return fail(in, "Job validation errors:\n{}", response.error());
    print_warnings(in, response.warnings());
    in.io.line(in.io.colour ? paint("Job validation successful", "1;32") : "Job validation successful");
    return kExitOk;
}

bool changes_allocs(const cluster::JobPlanResponse& plan) {
    if (plan.diff().type() == "None") return false;
    for (const auto& [group, updates] : plan.annotations().desired_tg_updates())
        if (updates.place() + updates.stop() + updates.migrate() + updates.destructive_update() +
                updates.canary() >
            0)
            return true;
    return false;
}

std::string dry_run_text(Invocation& in, const cluster::JobPlanResponse& plan, const model::Job& job) {
    std::string out;
    if (plan.failed_tg_allocs().empty()) {
        out = "- All tasks successfully allocated.";
        if (in.io.colour) out = paint(out, "1;32");
        out += '\n';
    } else {
        const bool system = job.type() == model::kJobTypeSystem;
        out = yellow(in, system ? "- WARNING: Failed to place allocations on all nodes."
                                : "- WARNING: Failed to place all allocations.") +
              "\n";
        std::map<std::string, const model::AllocationMetric*> groups;
        for (const auto& [name, metrics] : plan.failed_tg_allocs()) groups[name] = &metrics;
        bool first = true;
        for (const auto& [name, metrics] : groups) {
            if (!std::exchange(first, false)) out += '\n';
            out += fmt::format("  {}\n{}\n", yellow(in, failed_group_title(name, *metrics)),
                               yellow(in, metrics_text(*metrics, false, "    ")));
        }
    }
    for (const auto& eval : plan.created_evals())
        if (eval.triggered_by() == model::kTriggerRollingUpdate)
            out += fmt::format("- Rolling update, next evaluation will be in {}.\n",
                               format_duration(eval.wait()));
    if (plan.next_periodic_launch() > 0) {
        auto now = in.io.clock() / kSecond * kSecond;
        out += fmt::format("- If submitted now, next periodic launch would be at {} ({} from now).\n",
                           format_time(plan.next_periodic_launch()),
                           format_duration(plan.next_periodic_launch() / kSecond * kSecond - now));
    }
    if (in.on("explain"))
        for (const auto& note : plan.annotations().notes()) out += fmt::format("- {}\n", note);
    return out;
}

// Where the first allocation of each group would go, and why there.
std::string explained_text(const cluster::JobPlanResponse& plan, int64_t now_ns) {
    std::string out;
    for (const auto& alloc : plan.explained()) {
        const auto& metrics = alloc.metrics();
        const auto fit = metrics.nodes_evaluated() - metrics.nodes_filtered() - metrics.nodes_exhausted();
        out += fmt::format("\nTask Group {}: {} would be placed on {}, out of {} with enough capacity\n{}\n",
                           quoted(alloc.task_group()), alloc.name(), alloc.node_name(),
                           fit == 1 ? "1 node" : fmt::format("{} nodes", fit), scores_table(metrics));
    }
    if (out.empty()) out = "\nNothing would be placed.\n";
    if (!plan.has_queued()) return out;
    if (const auto place = plan.queued().position(); place > 0)
        out += fmt::format("The job would be at position {} in the batch queue\n", place);
    for (const auto& line : wait_explanation(plan.queued(), now_ns)) out += line + "\n";
    return out;
}

std::string preemptions_text(const cluster::JobPlanResponse& plan) {
    std::vector<Row> rows = {{"Alloc ID", "Job ID", "Task Group"}};
    for (const auto& alloc : plan.annotations().preempted_allocs())
        rows.push_back({alloc.id(), alloc.job_id(), alloc.task_group()});
    uint64_t all = 0;
    for (const auto& [group, updates] : plan.annotations().desired_tg_updates()) all += updates.preemptions();
    const uint64_t shown = rows.size() - 1;
    std::string text = shown == 0 ? "" : table(rows) + "\n";
    if (all > shown) text += fmt::format("Allocations in namespaces that you cannot read: {}\n", all - shown);
    return text.empty() ? "" : "Preemptions:\n\n" + text;
}

// The command that runs just what was planned, and a word of caution.
std::string run_hint(Invocation& in, uint64_t index) {
    std::string flags;
    for (const char* name : {"var", "var-file", "region", "namespace"})
        for (const auto& item : in.list(name)) {  // in Nomad's quotes, where these do
            const bool common = item.find_first_of("$`\\!\n\t") == std::string::npos;
            flags += fmt::format("-{}={} ", name, common ? quoted(item) : shell_word(item));
        }
    if (!in.on("hcl2-strict")) flags += "-hcl2-strict=false ";
    if (in.on("json")) flags += "-json ";
    return fmt::format(
        "{}\nTo submit the job as planned:\n\ndrover job run -check-index {} {}{}\n\n"
        "The command fails if the job has changed since this plan.",
        in.io.bold(fmt::format("Job Modify Index: {}", index)), index, flags, shell_word(in.args[0]));
}

int job_plan(Invocation& in) {
    cluster::JobPlanRequest request;
    model::JobSubmission submission;
    auto& job = *request.mutable_job();
    auto read = read_job_file(in, in.args[0], job, submission);
    if (!read) return fail_text(in, read.error()), kExitPlanError;
    auto client = make_client_for(in, job);
    if (!client) return kExitPlanError;
    add_config_places(in.args[0], submission, *request.mutable_config_places());
    request.set_diff(true);
    request.set_explain(in.on("explain"));
    request.set_take_over(in.on("take-over"));
    request.set_policy_override(in.on("policy-override"));
    model::json::EncodeOptions encode;
    encode.view = model::json::View::Api;
    if (const auto known = client->check_agent_knows(request); !known)
        return fail(in, "Error during plan: {}", known.error()), kExitPlanError;
    auto reply = client->put(job_path(job.id().empty() ? "-" : job.id(), "/plan"),
                             model::json::encode(request, encode));
    if (!reply) return fail(in, "Error during plan: {}", reply.error()), kExitPlanError;
    cluster::JobPlanResponse plan;
    if (auto decoded = model::json::decode(reply->body, plan); !decoded)
        return fail(in, "Error during plan: {}", decoded.error()), kExitPlanError;
    int code = changes_allocs(plan) ? 1 : 0;
    if (in.on("json-output") || in.given("t")) {
        auto value = in.given("t") ? print_template(in, reply->body) : kExitOk;
        if (!in.given("t")) in.io.line(model::json::encode(plan, {.indent = 4}));
        return value == kExitOk ? code : kExitPlanError;
    }
    if (in.on("diff")) in.io.line(diff_text(plan.diff(), {in.on("verbose"), in.io.colour}) + "\n");
    in.io.line(in.io.bold("Scheduler dry-run:"));
    in.io.line(dry_run_text(in, plan, job));
    if (in.on("explain"))
        in.io.line(in.io.bold("Scores of the best nodes:") + explained_text(plan, in.io.clock()));
    print_warnings(in, plan.warnings());
    if (auto text = preemptions_text(plan); !text.empty()) in.io.line(text);
    in.io.line(run_hint(in, plan.job_modify_index()));
    return code;
}

}  // namespace

std::vector<Command> job_run_commands() {
    return {
        {.name = "job run",
         .synopsis = "Submits a new or updated job",
         .usage = "[options] <path>",
         .description =
             "Reads the job file (\"-\" for standard input), submits it, and monitors its deployment, with "
             "the "
             "cause of any failure or wait. Ctrl-C leaves the job in place.\n\nA job with a deployment exits "
             "with 0 "
             "if that succeeds, and 1 if it fails or reaches its progress deadline. Another job exits with 0 "
             "once "
             "it is placed, and 2 if some allocations must wait. Other errors exit with 1.\n\nWith -wait, it "
             "returns when the job has finished. It then exits "
             "with 0 if it succeeded, 3 if it failed, timed out or did not run, and 1 if it was stopped or "
             "changed, or the outcome is unknown.",
         .flags = with(
             job_file_flags(),
             {kDetach,
              {"wait", kBool, "Wait for a batch job to finish, and show its progress."},
              kVerbose,
              kUi,
              {"check-index", kText,
               "Submit only if the job has this modify index; 0 means that it must not exist."},
              {"output", kBool, "Print the job as API JSON instead of submitting it."},
              kPolicyOverride,
              {"preserve-counts", kBool, "Keep the counts of existing groups."},
              {"preserve-resources", kBool, "Keep the resources of existing tasks."},
              {"take-over", kBool,
               "Make someone else's run yours. It starts again without their Unix user and environment."},
              {"eval-priority", kInt, "The evaluation's priority. Default: the job's priority."},
              {"consul-namespace", kText, "The job's Consul namespace."}}),
         .args = one_argument("<path>"),
         .run = job_run},
        {.name = "job validate",
         .synopsis = "Validates a job file",
         .usage = "[options] <path>",
         .description = "Uses the agent if it is reachable, and otherwise runs only the local checks.",
         .flags = job_file_flags(),
         .args = one_argument("<path>"),
         .run = job_validate},
        {.name = "job plan",
         .synopsis = "Shows what submitting a job file would change",
         .usage = "[options] <path>",
         .description = "Runs the scheduler without changing anything, and reports whether all allocations "
                        "could be placed.\n\nExits with 0 if no allocation would be created or destroyed, 1 "
                        "if some would, and 255 on an error.",
         .flags = with(
             job_file_flags(),
             {kVerbose,
              kTemplate,
              {"diff", kBool, "Show the differences from the registered job.", "true"},
              {"explain", kBool, "Show where each group would be placed, with the scores of the best nodes."},
              {"take-over", kBool, "Plan as 'job run -take-over' would run."},
              {"json-output", kBool, "Print the plan as JSON."},
              kPolicyOverride}),
         .args = one_argument("<path>"),
         .run = job_plan,
         .client_error_exit = 255},
    };
}

}  // namespace drover::cli
