// SPDX-License-Identifier: Apache-2.0
// The `admission` commands, which manage admission policies.
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/admission.pb.h"

namespace drover::cli {
namespace {

std::string admission_path(const std::string& name) {
    return "/v1/sentinel/policy/" + api::escape_segment(name);
}

int admission_apply(Invocation& in) {
    // There is no default level, so that updating a policy cannot weaken it by accident.
    if (!in.given("level"))
        return usage_error(in, "-level is required: advisory, soft-mandatory or hard-mandatory");
    constexpr uint64_t kBytesRead = 1 << 20;  // the servers enforce the actual limit
    auto text = read_input(in, in.args[1], kBytesRead);
    if (!text) return fail(in, "Error reading the policy: {}", text.error());
    model::AdmissionPolicy policy;
    policy.set_name(in.args[0]);
    policy.set_description(in.text("description"));
    policy.set_enforcement_level(in.text("level"));
    policy.set_policy(std::move(*text));
    auto client = make_client(in);
    if (!client) return kExitError;
    if (auto reply = client->put(admission_path(policy.name()), model::json::encode(policy)); !reply)
        return fail(in, "Error applying admission policy: {}", reply.error());
    in.io.line(fmt::format("Applied {} admission policy {:?}", policy.enforcement_level(), policy.name()));
    return kExitOk;
}

int admission_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (auto reply = client->erase(admission_path(in.args[0])); !reply)
        return fail(in, "Error deleting admission policy: {}", reply.error());
    in.io.line(fmt::format("Deleted admission policy {:?}", in.args[0]));
    return kExitOk;
}

int admission_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    model::AdmissionPolicy policy;
    if (auto got = client->get_message(admission_path(in.args[0]), policy); !got)
        return fail(in, "Error reading admission policy: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(policy));
    in.io.line(key_values({{"Name", policy.name()},
                           {"Level", policy.enforcement_level()},
                           {"Description", policy.description()}}));
    in.io.line("\n" + policy.policy());
    return kExitOk;
}

int admission_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto policies = get_list<model::AdmissionPolicy>(*client, "/v1/sentinel/policies");
    if (!policies) return fail(in, "Error listing admission policies: {}", policies.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*policies));
    std::vector<Row> rows = {{"Name", "Level", "Description"}};
    for (const auto& policy : *policies)
        rows.push_back({policy.name(), policy.enforcement_level(), policy.description()});
    in.io.line(policies->empty() ? "No admission policies found" : table(rows));
    return kExitOk;
}

}  // namespace

std::vector<Command> admission_commands() {
    return {
        {.name = "admission apply",
         .synopsis = "Creates or replaces an admission policy",
         .usage = "[options] <name> <path>",
         .description = "Reads HCL rules from a file, or from standard input with \"-\". Jobs that are "
                        "already registered keep running.",
         .flags = {{"level", kText,
                    "The enforcement level: advisory, soft-mandatory or hard-mandatory. Required."},
                   {"description", kText, "A description of the policy."}},
         .args = {2, 2, "This command takes two arguments: <name> <path>"},
         .run = admission_apply},
        {.name = "admission delete",
         .synopsis = "Deletes an admission policy",
         .usage = "<name>",
         .args = one_argument("<name>"),
         .run = admission_delete},
        {.name = "admission info",
         .synopsis = "Shows an admission policy and its rules",
         .usage = "[options] <name>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<name>"),
         .run = admission_info},
        {.name = "admission list",
         .synopsis = "Lists admission policies",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = admission_list},
    };
}

}  // namespace drover::cli
