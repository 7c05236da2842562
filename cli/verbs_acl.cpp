// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: who may do what.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {
namespace {

constexpr FlagKind kListFlag = FlagKind::List;
constexpr std::string_view kAccessorArg = "This command takes one argument: <token_accessor_id>";
constexpr std::string_view kRoleArg = "This command takes one argument: <acl_role_id>";
constexpr std::string_view kPolicyArg = "This command takes one argument: <name>";
constexpr std::string_view kNoArgs = "This command takes no arguments";

const Flag kPolicy{"policy", kListFlag, "A policy that it has. May be given several times."};
const std::vector<Flag> kTokenFlags = {
    {"name", kText, "What people call the token."},
    {"type", kText, "client, which may do what its policies and roles allow, or management: everything.",
     "client"},
    {"global", kBool, "Valid in every region, not only in this one."},
    kPolicy,
    {"role-id", kListFlag, "A role that it has, by ID. May be given several times."},
    {"role-name", kListFlag, "A role that it has, by name. May be given several times."}};

void add_policy_verbs(std::vector<Command>& all) {
    all.push_back(
        {.name = "acl policy apply",
         .synopsis = "Writes a policy",
         .usage = "[options] <name> <path>",
         .description = "Reads the rules from a file, or with \"-\" from standard input, as HCL or JSON. A "
                        "policy with -job is also that of what these jobs run, without any token.",
         .flags = {{"description", kText, "What it is for."},
                   {"job", kListFlag, "A job whose tasks have the policy. May be given several times."},
                   {"group", kText, "With one -job: only those of this group."},
                   {"task", kText, "With -group: only this task."},
                   {"json", kBool, "Accepted for compatibility: JSON is known by itself."}},
         .args_min = 2,
         .args_max = 2,
         .args_error = "This command takes two arguments: <name> <path>",
         .run = acl_policy_apply});
    all.push_back({.name = "acl policy delete",
                   .synopsis = "Deletes a policy",
                   .usage = "<name>",
                   .description = "Tokens that have it lose its rights at once.",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kPolicyArg,
                   .run = acl_policy_delete});
    all.push_back({.name = "acl policy info",
                   .synopsis = "Shows a policy with its rules",
                   .usage = "<name>",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kPolicyArg,
                   .run = acl_policy_info});
    all.push_back({.name = "acl policy list",
                   .synopsis = "Lists the policies that the token may see",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .args_error = kNoArgs,
                   .run = acl_policy_list});
    all.push_back({.name = "acl policy self",
                   .synopsis = "Lists the policies of the token in use",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .args_error = kNoArgs,
                   .run = acl_policy_self});
}

void add_token_verbs(std::vector<Command>& all) {
    all.push_back(
        {.name = "acl token create",
         .synopsis = "Makes a token",
         .usage = "[options]",
         .description = "Prints it with its secret, which is what -token and NOMAD_TOKEN take.",
         .flags = with(kTokenFlags,
                       {{"ttl", kDuration, "How long it is valid. Default: for ever."}, kJson, kTemplate}),
         .args_error = kNoArgs,
         .run = acl_token_create});
    all.push_back({.name = "acl token update",
                   .synopsis = "Changes a token; its secret stays",
                   .usage = "[options] <token_accessor_id>",
                   .flags = with(kTokenFlags, {kJson, kTemplate}),
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kAccessorArg,
                   .run = acl_token_update});
    all.push_back({.name = "acl token delete",
                   .synopsis = "Deletes a token: it is refused from then on",
                   .usage = "<token_accessor_id>",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kAccessorArg,
                   .run = acl_token_delete});
    all.push_back({.name = "acl token info",
                   .synopsis = "Shows a token with its secret",
                   .usage = "[options] <token_accessor_id>",
                   .flags = {kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kAccessorArg,
                   .run = acl_token_info});
    all.push_back({.name = "acl token list",
                   .synopsis = "Lists the tokens, without their secrets",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .args_error = kNoArgs,
                   .run = acl_token_list});
    all.push_back({.name = "acl token self",
                   .synopsis = "Shows the token in use",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .args_error = kNoArgs,
                   .run = acl_token_self});
}

void add_role_verbs(std::vector<Command>& all) {
    const std::vector<Flag> flags = {{"name", kText, "What the role is called."},
                                     {"description", kText, "What it is for."},
                                     kPolicy,
                                     kJson,
                                     kTemplate};
    all.push_back({.name = "acl role create",
                   .synopsis = "Makes a role: policies under one name, for tokens",
                   .usage = "[options]",
                   .flags = flags,
                   .args_error = kNoArgs,
                   .run = acl_role_create});
    all.push_back(
        {.name = "acl role update",
         .synopsis = "Changes a role",
         .usage = "[options] <acl_role_id>",
         .flags = with(flags, {{"no-merge", kBool, "The role gets what is given here and nothing else."}}),
         .args_min = 1,
         .args_max = 1,
         .args_error = kRoleArg,
         .run = acl_role_update});
    all.push_back({.name = "acl role delete",
                   .synopsis = "Deletes a role",
                   .usage = "<acl_role_id>",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kRoleArg,
                   .run = acl_role_delete});
    all.push_back({.name = "acl role info",
                   .synopsis = "Shows a role",
                   .usage = "[options] <acl_role_id>",
                   .flags = {{"by-name", kBool, "The argument is the role's name."}, kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kRoleArg,
                   .run = acl_role_info});
    all.push_back({.name = "acl role list",
                   .synopsis = "Lists the roles that the token may see",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .args_error = kNoArgs,
                   .run = acl_role_list});
}

}  // namespace

void add_acl_verbs(std::vector<Command>& all) {
    all.push_back(
        {.name = "acl bootstrap",
         .synopsis = "Makes the first token, which may do everything",
         .usage = "[options] [<path>]",
         .description =
             "Works once for a cluster. The secret is made by the servers, or read from a file (\"-\": "
             "standard input): a UUID. docs/operating/acls.md says what to do when it is lost.",
         .flags = {kJson, kTemplate},
         .args_max = 1,
         .args_error = "This command takes no argument or one: <path>",
         .run = acl_bootstrap});
    add_policy_verbs(all);
    add_token_verbs(all);
    add_role_verbs(all);
}

}  // namespace drover::cli
