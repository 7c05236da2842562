// SPDX-License-Identifier: Apache-2.0
// The `acl bootstrap`, `acl policy`, `acl token` and `acl role` commands.
#include "base/strings.h"
#include "cli/acl/acl_common.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"

namespace drover::cli {
namespace {

constexpr size_t kPolicyBytesMax = 1 << 20;

std::string policies_of(const model::ACLRole& role) {
    std::vector<std::string> all;
    for (const auto& policy : role.policies()) all.push_back(policy.name());
    return join(all, ",");
}

int show_role(Invocation& in, const model::ACLRole& role) {
    if (wants_data(in)) return print_data(in, model::json::encode(role));
    in.io.line(key_values({{"ID", role.id()},
                           {"Name", role.name()},
                           {"Description", role.description()},
                           {"Policies", policies_of(role)},
                           {"Create Index", std::to_string(role.create_index())},
                           {"Modify Index", std::to_string(role.modify_index())}}));
    return kExitOk;
}

int list_policies(Invocation& in, std::string_view path) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto policies = get_list<model::ACLPolicyListStub>(*client, path);
    if (!policies) return fail(in, "Error listing ACL policies: {}", policies.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*policies));
    std::vector<Row> rows = {{"Name", "Description"}};
    for (const auto& policy : *policies) rows.push_back({policy.name(), policy.description()});
    in.io.line(policies->empty() ? "No policies found" : table(rows));
    return kExitOk;
}

// Applies the flags of `token create` and `token update` to a token.
void apply_flags(const Invocation& in, model::ACLToken& token) {
    if (in.given("name")) token.set_name(in.text("name"));
    if (in.given("type") || token.type().empty()) token.set_type(in.text("type"));
    if (in.given("global")) token.set_global(in.on("global"));
    const auto policies = in.list("policy"), ids = in.list("role-id"), role_names = in.list("role-name");
    if (!policies.empty()) token.mutable_policies()->Assign(policies.begin(), policies.end());
    if (!ids.empty() || !role_names.empty()) token.clear_roles();
    for (const auto& id : ids) token.add_roles()->set_id(id);
    for (const auto& name : role_names) token.add_roles()->set_name(name);
}

// A token may name a policy that is created later, so the servers accept a mistyped name.
void warn_of_unknown_policies(const Invocation& in, api::Client& client, const model::ACLToken& token) {
    for (const auto& name : token.policies()) {
        const auto policy = client.get("/v1/acl/policy/" + api::escape_segment(name));
        if (policy || policy.error().code() != Code::NotFound) continue;
        in.io.warn_line(
            fmt::format("Warning: the policy {} does not exist, so it grants nothing yet. To see "
                        "the policies, run: drover acl policy list",
                        quoted(name)));
    }
}

}  // namespace

std::string acl_time_text(int64_t unix_ns) {
    return unix_ns == 0 ? "<none>" : format_time(unix_ns);
}

int delete_acl_object(Invocation& in, const std::string& path, std::string_view what,
                      const std::string& done) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (auto reply = client->erase(path + api::escape_segment(in.args[0])); !reply)
        return fail(in, "Error deleting {}: {}", what, reply.error());
    in.io.line(done);
    return kExitOk;
}

int show_token(Invocation& in, const model::ACLToken& token) {
    if (wants_data(in)) return print_data(in, model::json::encode(token));
    const bool management = token.type() == "management";
    KeyValues pairs = {
        {"Accessor ID", token.accessor_id()},
        {"Secret ID", token.secret_id()},
        {"Name", token.name()},
        {"Type", token.type()},
        {"Global", true_or_false(token.global())},
        {"Create Time", acl_time_text(token.create_time())},
        {"Expiry Time", acl_time_text(token.expiration_time())},
        {"Create Index", std::to_string(token.create_index())},
        {"Modify Index", std::to_string(token.modify_index())},
        {"Policies",
         management ? "n/a"
                    : fmt::format("[{}]", join({token.policies().begin(), token.policies().end()}, ","))}};
    if (management) pairs.emplace_back("Roles", "n/a");
    in.io.line(key_values(pairs));
    if (management) return kExitOk;
    std::vector<Row> rows = {{"ID", "Name"}};
    for (const auto& role : token.roles()) rows.push_back({role.id(), role.name()});
    in.io.line("\nRoles\n" + (rows.size() == 1 ? "<none>" : table(rows)));
    return kExitOk;
}

namespace {

int acl_bootstrap(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    std::string body;
    if (!in.args.empty()) {
        const auto secret = read_text_input(in, in.args[0], kPolicyBytesMax);
        if (!secret) return fail(in, "Error reading the secret: {}", secret.error());
        model::json::append_quoted(body, trim(*secret));
        body = fmt::format(R"({{"BootstrapSecret":{}}})", body);
    }
    const auto token = decoded<model::ACLToken>(client->put("/v1/acl/bootstrap", body));
    if (!token) return fail(in, "Error bootstrapping: {}", token.error());
    return show_token(in, *token);
}

// ---- policies

int acl_policy_apply(Invocation& in) {
    auto rules = read_text_input(in, in.args[1], kPolicyBytesMax);
    if (!rules) return fail(in, "Failed to open policy file: {}", rules.error());
    model::ACLPolicy policy;
    policy.set_name(in.args[0]);
    policy.set_description(in.text("description"));
    policy.set_rules(std::move(*rules));
    const auto jobs = in.list("job");
    if (jobs.size() != 1 && (in.given("group") || in.given("task")))
        return usage_error(in, "-group and -task require exactly one -job");
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto& job_namespace = client->options().namespace_name;
    if (!jobs.empty() && job_namespace == "*" && !in.given("namespace"))
        return usage_error(in,
                           "-job needs one namespace, but the environment selects \"*\"; pass -namespace");
    for (const auto& id : jobs) {
        auto& job = policy.has_job_acl() ? *policy.add_job_acls() : *policy.mutable_job_acl();
        job.set_namespace_(job_namespace.empty() ? "default" : job_namespace);
        job.set_job_id(id);
        job.set_group(in.text("group"));
        job.set_task(in.text("task"));
    }
    const auto reply =
        client->put("/v1/acl/policy/" + api::escape_segment(in.args[0]), model::json::encode(policy));
    if (!reply) return fail(in, "Error writing ACL policy: {}", reply.error());
    in.io.line(fmt::format("Successfully wrote {} ACL policy!", quoted(in.args[0])));
    return kExitOk;
}

int acl_policy_delete(Invocation& in) {
    return delete_acl_object(in, "/v1/acl/policy/", "ACL policy",
                             fmt::format("Successfully deleted {} ACL policy!", in.args[0]));
}

int acl_policy_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto policy =
        decoded<model::ACLPolicy>(client->get("/v1/acl/policy/" + api::escape_segment(in.args[0])));
    if (!policy) return fail(in, "Error fetching info on ACL policy: {}", policy.error());
    KeyValues pairs = {{"Name", policy->name()},
                       {"Description", policy->description()},
                       {"CreateIndex", std::to_string(policy->create_index())},
                       {"ModifyIndex", std::to_string(policy->modify_index())}};
    in.io.line(key_values(pairs));
    std::vector<model::JobACL> jobs(policy->job_acls().begin(), policy->job_acls().end());
    if (policy->has_job_acl()) jobs.insert(jobs.begin(), policy->job_acl());
    for (const auto& job : jobs) {
        in.io.line("\nAssociated Workload\n" + key_values({{"Namespace", job.namespace_()},
                                                           {"JobID", job.job_id()},
                                                           {"Group", job.group()},
                                                           {"Task", job.task()}}));
    }
    in.io.line("\nRules\n\n" + policy->rules());
    return kExitOk;
}

int acl_policy_list(Invocation& in) {
    return list_policies(in, "/v1/acl/policies");
}

int acl_policy_self(Invocation& in) {
    return list_policies(in, "/v1/acl/policy/self");
}

// ---- tokens

int acl_token_create(Invocation& in) {
    model::ACLToken token;
    apply_flags(in, token);
    if (in.given("ttl")) token.set_expiration_ttl(in.number("ttl"));
    token.set_accessor_id(in.text("accessor"));
    if (token.accessor_id().empty() != in.args.empty())
        return usage_error(in, "-accessor and the path of the secret ID must be given together");
    auto client = make_client(in);
    if (!client) return kExitError;
    if (!in.args.empty()) {
        const auto secret = read_input(in, in.args[0], kPolicyBytesMax);
        if (!secret) return fail(in, "Error reading the secret: {}", secret.error());
        token.set_secret_id(std::string(trim(*secret)));
        if (token.secret_id().empty()) return fail(in, "Error reading the secret: the input is empty");
    }
    const auto stored = decoded<model::ACLToken>(client->put("/v1/acl/token", model::json::encode(token)));
    if (!stored) return fail(in, "Error creating token: {}", stored.error());
    warn_of_unknown_policies(in, *client, *stored);
    return show_token(in, *stored);
}

int acl_token_update(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path = "/v1/acl/token/" + api::escape_segment(in.args[0]);
    auto token = decoded<model::ACLToken>(client->get(path));
    if (!token) return fail(in, "Error fetching token: {}", token.error());
    apply_flags(in, *token);
    const auto stored = decoded<model::ACLToken>(client->put(path, model::json::encode(*token)));
    if (!stored) return fail(in, "Error updating token: {}", stored.error());
    warn_of_unknown_policies(in, *client, *stored);
    return show_token(in, *stored);
}

int acl_token_delete(Invocation& in) {
    return delete_acl_object(in, "/v1/acl/token/", "token",
                             fmt::format("Token {} successfully deleted", in.args[0]));
}

int acl_token_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto token =
        decoded<model::ACLToken>(client->get("/v1/acl/token/" + api::escape_segment(in.args[0])));
    if (!token) return fail(in, "Error fetching token: {}", token.error());
    warn_of_unknown_policies(in, *client, *token);
    return show_token(in, *token);
}

int acl_token_self(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto token = decoded<model::ACLToken>(client->get("/v1/acl/token/self"));
    if (!token) return fail(in, "Error fetching self token: {}", token.error());
    warn_of_unknown_policies(in, *client, *token);
    return show_token(in, *token);
}

int acl_token_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto tokens = get_list<model::ACLTokenListStub>(*client, "/v1/acl/tokens");
    if (!tokens) return fail(in, "Error listing ACL tokens: {}", tokens.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*tokens));
    std::vector<Row> rows = {{"Name", "Type", "Global", "Accessor ID", "Expired"}};
    const auto now = in.io.clock();
    for (const auto& token : *tokens)
        rows.push_back({token.name(), token.type(), true_or_false(token.global()), token.accessor_id(),
                        true_or_false(token.expiration_time() != 0 && token.expiration_time() <= now)});
    in.io.line(tokens->empty() ? "No tokens found" : table(rows));
    return kExitOk;
}

// ---- roles

int acl_role_create(Invocation& in) {
    model::ACLRole role;
    role.set_name(in.text("name"));
    role.set_description(in.text("description"));
    for (const auto& policy : in.list("policy")) role.add_policies()->set_name(policy);
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto stored = decoded<model::ACLRole>(client->put("/v1/acl/role", model::json::encode(role)));
    if (!stored) return fail(in, "Error creating ACL role: {}", stored.error());
    return show_role(in, *stored);
}

int acl_role_update(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path = "/v1/acl/role/" + api::escape_segment(in.args[0]);
    auto role = decoded<model::ACLRole>(client->get(path));
    if (!role) return fail(in, "Error reading ACL role: {}", role.error());
    const bool replace = in.on("no-merge");
    if (replace || in.given("name")) role->set_name(in.text("name"));
    if (replace || in.given("description")) role->set_description(in.text("description"));
    if (replace) role->clear_policies();
    for (const auto& name : in.list("policy")) {
        const auto& known = role->policies();
        if (std::none_of(known.begin(), known.end(),
                         [&](const auto& policy) { return policy.name() == name; }))
            role->add_policies()->set_name(name);
    }
    const auto stored = decoded<model::ACLRole>(client->put(path, model::json::encode(*role)));
    if (!stored) return fail(in, "Error updating ACL role: {}", stored.error());
    return show_role(in, *stored);
}

int acl_role_delete(Invocation& in) {
    return delete_acl_object(in, "/v1/acl/role/", "ACL role",
                             fmt::format("ACL role {} successfully deleted", in.args[0]));
}

int acl_role_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path = in.on("by-name") ? "/v1/acl/role/name/" : "/v1/acl/role/";
    const auto role = decoded<model::ACLRole>(client->get(path + api::escape_segment(in.args[0])));
    if (!role) return fail(in, "Error reading ACL role: {}", role.error());
    return show_role(in, *role);
}

int acl_role_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto roles = get_list<model::ACLRole>(*client, "/v1/acl/roles");
    if (!roles) return fail(in, "Error listing ACL roles: {}", roles.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*roles));
    std::vector<Row> rows = {{"ID", "Name", "Description", "Policies"}};
    for (const auto& role : *roles)
        rows.push_back({role.id(), role.name(), role.description(), policies_of(role)});
    in.io.line(roles->empty() ? "No ACL roles found" : table(rows));
    return kExitOk;
}

}  // namespace

std::vector<Command> acl_commands() {
    const Flag policy{"policy", kList, "A policy to attach."};
    const std::vector<Flag> token_flags = {
        {"name", kText, "A descriptive name for the token."},
        {"type", kText, "The token type: client (limited by its policies and roles) or management.",
         "client"},
        {"global", kBool, "Make the token valid in all regions."},
        policy,
        {"role-id", kList, "The ID of a role to attach."},
        {"role-name", kList, "The name of a role to attach."}};
    const std::vector<Flag> role_flags = {{"name", kText, "The role's name."},
                                          {"description", kText, "A description of the role."},
                                          policy,
                                          kJson,
                                          kTemplate};
    return {
        {.name = "acl policy apply",
         .synopsis = "Creates or updates an ACL policy",
         .usage = "[options] <name> <path>",
         .description = "Reads the rules as HCL or JSON from a file, or from standard input with \"-\". With "
                        "-job, the policy also applies to that job's workload identities.",
         .flags = {{"description", kText, "A description of the policy."},
                   {"job", kList, "Attach the policy to this job's tasks, in the selected namespace."},
                   {"group", kText, "With a single -job, attach the policy only to this group."},
                   {"task", kText, "With -group, attach the policy only to this task."},
                   {"json", kBool, "Accepted for compatibility; JSON is detected automatically."}},
         .args = {2, 2, "This command takes two arguments: <name> <path>"},
         .run = acl_policy_apply},
        {.name = "acl policy delete",
         .synopsis = "Deletes an ACL policy",
         .usage = "<name>",
         .description = "Tokens with this policy lose its capabilities immediately.",
         .args = one_argument("<name>"),
         .run = acl_policy_delete},
        {.name = "acl policy info",
         .synopsis = "Shows an ACL policy and its rules",
         .usage = "<name>",
         .args = one_argument("<name>"),
         .run = acl_policy_info},
        {.name = "acl policy list",
         .synopsis = "Lists the ACL policies that the current token can read",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = acl_policy_list},
        {.name = "acl policy self",
         .synopsis = "Lists the current token's policies",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = acl_policy_self},
        {.name = "acl token create",
         .synopsis = "Creates an ACL token",
         .usage = "[options] [<path>]",
         .description = "Prints the token, including the secret ID to use with -token or NOMAD_TOKEN. To "
                        "restore a token with known IDs, pass -accessor and a file that contains the secret "
                        "ID, or \"-\" for standard input.",
         .flags = with(token_flags,
                       {{"ttl", kDuration, "How long the token is valid. Default: no expiry."},
                        {"accessor", kText,
                         "The accessor ID, a UUID. Replaces any token with this ID. Default: generated."},
                        kJson,
                        kTemplate}),
         .args = {0, 1, "This command takes no argument or one: <path>"},
         .run = acl_token_create},
        {.name = "acl token update",
         .synopsis = "Updates an ACL token, keeping its secret",
         .usage = "[options] <token_accessor_id>",
         .description =
             "Settings whose flags are not given keep their current values; flag defaults do not apply.",
         .flags = with(token_flags, {kJson, kTemplate}),
         .args = one_argument("<token_accessor_id>"),
         .run = acl_token_update},
        {.name = "acl token delete",
         .synopsis = "Revokes an ACL token",
         .usage = "<token_accessor_id>",
         .args = one_argument("<token_accessor_id>"),
         .run = acl_token_delete},
        {.name = "acl token info",
         .synopsis = "Shows an ACL token, including its secret",
         .usage = "[options] <token_accessor_id>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<token_accessor_id>"),
         .run = acl_token_info},
        {.name = "acl token list",
         .synopsis = "Lists ACL tokens without their secrets",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = acl_token_list},
        {.name = "acl token self",
         .synopsis = "Shows the current ACL token",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = acl_token_self},
        {.name = "acl role create",
         .synopsis = "Creates an ACL role, a named set of policies",
         .usage = "[options]",
         .flags = role_flags,
         .run = acl_role_create},
        {.name = "acl role update",
         .synopsis = "Updates an ACL role",
         .usage = "[options] <acl_role_id>",
         .flags = with(role_flags,
                       {{"no-merge", kBool, "Replace the role instead of merging the flags into it."}}),
         .args = one_argument("<acl_role_id>"),
         .run = acl_role_update},
        {.name = "acl role delete",
         .synopsis = "Deletes an ACL role",
         .usage = "<acl_role_id>",
         .args = one_argument("<acl_role_id>"),
         .run = acl_role_delete},
        {.name = "acl role info",
         .synopsis = "Shows an ACL role",
         .usage = "[options] <acl_role_id>",
         .flags = {{"by-name", kBool, "Look up the role by name instead of ID."}, kJson, kTemplate},
         .args = one_argument("<acl_role_id>"),
         .run = acl_role_info},
        {.name = "acl role list",
         .synopsis = "Lists the ACL roles that the current token can read",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = acl_role_list},
        {.name = "acl bootstrap",
         .synopsis = "Creates the initial management token",
         .usage = "[options] [<path>]",
         .description = "Works once per cluster. The servers generate the secret, unless a file (\"-\" for "
                        "standard input) provides a UUID. If the token is lost, see docs/operating/acls.md.",
         .flags = {kJson, kTemplate},
         .args = {0, 1, "This command takes no argument or one: <path>"},
         .run = acl_bootstrap},
    };
}

}  // namespace drover::cli
