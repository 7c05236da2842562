// SPDX-License-Identifier: Apache-2.0
// The `job scale`, `job scaling-events` and `scaling policy` commands.
#include "base/strings.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/job_submit.h"
#include "cli/job/monitor.h"
#include "model/json/json.h"
#include "proto/cluster/scaling.pb.h"

namespace drover::cli {
namespace {

Result<cluster::JobScaleStatusResponse> scale_status(api::Client& client, const JobName& name) {
    cluster::JobScaleStatusResponse status;
    DROVER_CHECK(
        client.get_message(job_path(name.id, "/scale"), status, {{"namespace", name.namespace_name}}));
    return status;
}

std::string target_text(const model::ScalingPolicy& policy) {
    std::vector<std::string> parts;
    for (const char* key : {"Namespace", "Job", "Group", "Task"})
        if (policy.target().contains(key))
            parts.push_back(fmt::format("{}:{}", key, policy.target().at(key)));
    return join(parts, ",");
}

std::string policies_table(const std::vector<model::ScalingPolicy>& policies, size_t length) {
    std::vector<Row> rows = {{"ID", "Enabled", "Type", "Target"}};
    for (const auto& policy : policies)
        rows.push_back({limit_id(policy.id(), length), true_or_false(policy.enabled()), policy.type(),
                        target_text(policy)});
    return policies.empty() ? "No policies found" : table(rows);
}

int job_scale(Invocation& in) {
    const auto count = parse_int(in.args.back());
    if (!count || *count < 0) {
        const auto text =
            fmt::format("The count must be a non-negative integer, found {}", quoted(in.args.back()));
        return in.io.err_is_terminal ? usage_error(in, text) : fail_text(in, text);
    }
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    std::string group = in.args.size() == 3 ? in.args[1] : "";
    if (group.empty()) {
        const auto status = scale_status(*client, *name);
        if (!status) return fail(in, "Error querying job: {}", status.error());
        std::vector<std::string> groups;
        for (const auto& [known, ignored] : status->task_groups()) groups.push_back(known);
        std::sort(groups.begin(), groups.end());
        if (groups.size() != 1)
            return fail(in, "Group name required: job {} has the groups {}", quoted(name->id),
                        join(groups, ", "));
        group = groups.front();
    }
    cluster::JobScaleRequest request;
    request.set_count(*count);
    (*request.mutable_target())["Job"] = name->id;
    (*request.mutable_target())["Group"] = group;
    request.set_policy_override(in.on("policy-override"));
    request.set_message("submitted using the drover CLI");
    request.set_job_modify_index(static_cast<uint64_t>(std::max<int64_t>(0, in.number("check-index"))));
    cluster::JobRegisterResponse response;
    const auto sent = client->put_message(job_path(name->id, "/scale"), request, response,
                                          {{"namespace", name->namespace_name}});
    if (!sent) return fail(in, "Error submitting scaling request: {}", sent.error());
    print_warnings(in, response.warnings());
    // Periodic and parameterized jobs get no evaluation.
    if (response.eval_id().empty())
        in.io.line(fmt::format("Scaled group {} of job {} to {}. The count applies to future child jobs.",
                               quoted(group), quoted(name->id), *count));
    return follow(in, *client, response.eval_id());
}

int job_scaling_events(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto name = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!name) return kExitError;
    const auto status = scale_status(*client, *name);
    if (!status) return fail(in, "Error listing scaling events: {}", status.error());
    struct Event {
        std::string group;
        const model::ScalingEvent* event;
    };
    std::vector<Event> events;
    for (const auto& [group, of] : status->task_groups())
        for (const auto& event : of.events()) events.push_back({group, &event});
    std::sort(events.begin(), events.end(), [](const Event& a, const Event& b) {
        return std::pair(-a.event->time(), a.group) < std::pair(-b.event->time(), b.group);
    });
    if (events.empty()) {
        in.io.line("No events found");
        return kExitOk;
    }
    const bool verbose = in.on("verbose");
    std::vector<Row> rows = {{"Task Group", "Count", "PrevCount"}};
    if (verbose) rows[0].insert(rows[0].end(), {"Error", "Message", "Eval ID"});
    rows[0].emplace_back("Date");
    for (const auto& [group, event] : events) {
        Row row = {group, event->has_count() ? std::to_string(event->count()) : "<none>",
                   std::to_string(event->previous_count())};
        if (verbose)
            row.insert(row.end(), {true_or_false(event->error()), event->message(), event->eval_id()});
        row.push_back(format_time(event->time()));
        rows.push_back(std::move(row));
    }
    in.io.line(table(rows));
    return kExitOk;
}

int scaling_policy_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply =
        client->get("/v1/scaling/policies", {{"job", in.text("job")}, {"type", in.text("type")}});
    if (!reply) return fail(in, "Error listing scaling policies: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    const auto policies = read_list<model::ScalingPolicy>(reply->body);
    if (!policies) return fail(in, "Error listing scaling policies: {}", policies.error());
    in.io.line(policies_table(*policies, id_length(in)));
    return kExitOk;
}

int scaling_policy_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto found = find_by_id<model::ScalingPolicy>(in, *client, "/v1/scaling/policies", in.args[0],
                                                        "Error querying scaling policy");
    if (!found) return kExitError;
    if (found->empty()) return fail(in, "No scaling policies with prefix or id {} found", quoted(in.args[0]));
    if (found->size() > 1)
        return fail(in, "Prefix matched multiple scaling policies\n\n{}", policies_table(*found, kFullId));
    model::ScalingPolicy policy;
    if (auto got = client->get_message("/v1/scaling/policy/" + found->front().id(), policy); !got)
        return fail(in, "Error querying scaling policy: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(policy));
    in.io.line(key_values({{"ID", limit_id(policy.id(), id_length(in))},
                           {"Enabled", true_or_false(policy.enabled())},
                           {"Target", target_text(policy)},
                           {"Min", std::to_string(policy.min())},
                           {"Max", std::to_string(policy.max())}}));
    in.io.line(in.io.bold("\nPolicy:"));
    in.io.line(model::json::encode(policy.policy(), {.indent = 4}));
    return kExitOk;
}

}  // namespace

std::vector<Command> job_scale_commands() {
    return {
        {.name = "job scale",
         .synopsis = "Changes a task group's count",
         .usage = "[options] <job> [<group>] <count>",
         .description = "The count must be within the limits of the group's scaling block. The group name is "
                        "optional if the job has only one group.",
         .flags = {{"check-index", kInt, "Scale only if the job has this modify index."},
                   kPolicyOverride,
                   kDetach,
                   kVerbose},
         .args = {2, 3, "This command requires at least two arguments: <job> [<group>] <count>"},
         .run = job_scale,
         .destroys_work = true},
        {.name = "job scaling-events",
         .synopsis = "Lists a job's recent scaling events",
         .usage = "[options] <job>",
         .flags = {kVerbose},
         .args = one_argument("<job>"),
         .run = job_scaling_events},
        {.name = "scaling policy list",
         .synopsis = "Lists scaling policies",
         .usage = "[options]",
         .flags = {{"job", kText, "Show only this job's policies."},
                   {"type", kText, "Show only policies whose type has this prefix."},
                   kVerbose,
                   kJson,
                   kTemplate},
         .run = scaling_policy_list},
        {.name = "scaling policy info",
         .synopsis = "Shows a scaling policy",
         .usage = "[options] <policy_id>",
         .flags = {kVerbose, kJson, kTemplate},
         .args = one_argument("<policy_id>"),
         .run = scaling_policy_info},
    };
}

}  // namespace drover::cli
