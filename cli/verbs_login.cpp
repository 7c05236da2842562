// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: tokens for who proves elsewhere who they are.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {
namespace {

constexpr std::string_view kMethodArg = "This command takes one argument: <acl_method_name>";
constexpr std::string_view kRuleArg = "This command takes one argument: <acl_binding_rule_id>";
constexpr std::string_view kNothing = "This command takes no arguments";

const std::vector<Flag> kMethodFlags = {
    {"type", kText, "JWT: whoever has a token of its issuer; or OIDC: people, with a browser."},
    {"max-token-ttl", kDuration, "How long the tokens that it gives are valid."},
    {"token-locality", kText, "local: the tokens are valid in one region; or global."},
    {"token-name-format", kText,
     "What the tokens are called. May have ${auth_method_type}, ${auth_method_name} and ${value.NAME} in "
     "it."},
    {"default", kBool, "It is the one that login takes when none is named."},
    {"config", kText, "Whom to believe, as JSON; \"@FILE\": a file with it, \"-\": standard input."},
    kJson,
    kTemplate};

const std::vector<Flag> kRuleFlags = {
    {"description", kText, "What it is for."},
    {"selector", kText, "Who it is for: an expression about value.NAME and list.NAME. Default: everybody."},
    {"bind-type", kText, "What they get: role, policy, or management: a token that may do everything."},
    {"bind-name", kText, "The name of the role or policy. May have ${value.NAME} in it."},
    kJson,
    kTemplate};

std::vector<Flag> after(Flag first, std::vector<Flag> rest) {
    rest.insert(rest.begin(), first);
    return rest;
}

Command of_one(std::string_view name, std::string_view synopsis, std::string_view args_error,
               std::string_view usage, std::vector<Flag> flags, int (*run)(Invocation&)) {
    Command command;
    command.name = name;
    command.synopsis = synopsis;
    command.usage = usage;
    command.flags = std::move(flags);
    command.args_min = command.args_max = 1;
    command.args_error = args_error;
    command.run = run;
    return command;
}

void add_method_verbs(std::vector<Command>& all) {
    all.push_back({.name = "acl auth-method create",
                   .synopsis = "Makes an auth method: whom to believe, and how",
                   .usage = "[options]",
                   .description = "docs/operating/oidc-and-jwt.md has examples.",
                   .flags = after({"name", kText, "What it is called."}, kMethodFlags),
                   .args_error = kNothing,
                   .run = acl_auth_method_create});
    all.push_back(of_one("acl auth-method update", "Changes an auth method; what is not said stays",
                         kMethodArg, "[options] <acl_method_name>", kMethodFlags, acl_auth_method_update));
    all.push_back(of_one("acl auth-method delete", "Deletes an auth method; tokens that it gave stay valid",
                         kMethodArg, "<acl_method_name>", {}, acl_auth_method_delete));
    all.push_back(of_one("acl auth-method info", "Shows an auth method", kMethodArg,
                         "[options] <acl_method_name>", {kJson, kTemplate}, acl_auth_method_info));
    all.push_back({.name = "acl auth-method list",
                   .synopsis = "Lists the auth methods",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .args_error = kNothing,
                   .run = acl_auth_method_list});
}

void add_rule_verbs(std::vector<Command>& all) {
    all.push_back({.name = "acl binding-rule create",
                   .synopsis = "Makes a binding rule: what somebody gets who logs in",
                   .usage = "[options]",
                   .flags = after({"auth-method", kText, "The auth method that it is for."}, kRuleFlags),
                   .args_error = kNothing,
                   .run = acl_binding_rule_create});
    all.push_back(of_one(
        "acl binding-rule update", "Changes a binding rule", kRuleArg, "[options] <acl_binding_rule_id>",
        with(kRuleFlags, {{"no-merge", kBool, "What is not said becomes empty, instead of staying."}}),
        acl_binding_rule_update));
    all.push_back(of_one("acl binding-rule delete", "Deletes a binding rule; tokens keep what it gave",
                         kRuleArg, "<acl_binding_rule_id>", {}, acl_binding_rule_delete));
    all.push_back(of_one("acl binding-rule info", "Shows a binding rule", kRuleArg,
                         "[options] <acl_binding_rule_id>", {kJson, kTemplate}, acl_binding_rule_info));
    all.push_back({.name = "acl binding-rule list",
                   .synopsis = "Lists the binding rules",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .args_error = kNothing,
                   .run = acl_binding_rule_list});
}

}  // namespace

void add_login_verbs(std::vector<Command>& all) {
    add_method_verbs(all);
    add_rule_verbs(all);
    all.push_back(
        {.name = "login",
         .synopsis = "Gets a token for who proves elsewhere who they are",
         .usage = "[options]",
         .description =
             "With an auth method of type OIDC it prints an address for your browser, and waits until you "
             "have logged in there. Prints the token, whose secret is what -token and NOMAD_TOKEN take.",
         .flags = {{"method", kText, "The auth method. Default: the cluster's default one."},
                   {"type", kText, "JWT or OIDC: the auth method must be of this type."},
                   {"login-token", kText, "For the type JWT: the token to show; \"-\": standard input."},
                   {"oidc-callback-addr", kText,
                    "For the type OIDC: where this machine waits for the browser.", "localhost:4649"},
                   kJson,
                   kTemplate},
         .args_error = kNothing,
         .run = login});
}

}  // namespace drover::cli
