// SPDX-License-Identifier: Apache-2.0
// The `acl auth-method` and `acl binding-rule` commands.
#include "base/strings.h"
#include "cli/acl/acl_common.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/login.pb.h"

namespace drover::cli {
namespace {

constexpr uint64_t kConfigBytesMax = 1 << 20;

std::string with_commas(const google::protobuf::RepeatedPtrField<std::string>& all) {
    return join({all.begin(), all.end()}, ",");
}

std::string mappings(const google::protobuf::Map<std::string, std::string>& all) {
    const std::map<std::string, std::string> sorted(all.begin(), all.end());
    std::vector<std::string> each;
    for (const auto& [claim, name] : sorted) each.push_back(fmt::format("{{{}: {}}}", claim, name));
    return join(each, "; ");
}

int show_method(Invocation& in, const model::ACLAuthMethod& method) {
    if (wants_data(in)) return print_data(in, model::json::encode(method));
    in.io.line(key_values({{"Name", method.name()},
                           {"Type", method.type()},
                           {"Locality", method.token_locality()},
                           {"Max Token TTL", format_duration(method.max_token_ttl())},
                           {"Token Name Format", method.token_name_format()},
                           {"Default", true_or_false(method.default_())},
                           {"Create Index", std::to_string(method.create_index())},
                           {"Modify Index", std::to_string(method.modify_index())}}));
    const auto& config = method.config();
    in.io.line("\nAuth Method Config\n\n" +
               key_values({{"JWT Validation Public Keys", with_commas(config.jwt_validation_pub_keys())},
                           {"JWKS URL", config.jwks_url()},
                           {"OIDC Discovery URL", config.oidc_discovery_url()},
                           {"OIDC Client ID", config.oidc_client_id()},
                           {"OIDC Client Secret", config.oidc_client_secret()},
                           {"OIDC Scopes", with_commas(config.oidc_scopes())},
                           {"Bound audiences", with_commas(config.bound_audiences())},
                           {"Bound issuer", with_commas(config.bound_issuer())},
                           {"Allowed redirects URIs", with_commas(config.allowed_redirect_uris())},
                           {"Discovery CA pem", with_commas(config.discovery_ca_pem())},
                           {"JWKS CA cert", config.jwks_ca_cert()},
                           {"Signing algorithms", with_commas(config.signing_algs())},
                           {"Claim mappings", mappings(config.claim_mappings())},
                           {"List claim mappings", mappings(config.list_claim_mappings())}}));
    if (!config.has_oidc_client_assertion()) return kExitOk;
    const auto& assertion = config.oidc_client_assertion();
    in.io.line("\nOIDC Client Assertion\n\n" +
               key_values({{"Key Source", assertion.key_source()},
                           {"Algorithm", assertion.key_algorithm()},
                           {"Audience", with_commas(assertion.audience())},
                           {"Extra Headers", mappings(assertion.extra_headers())}}));
    return kExitOk;
}

// Reads -config, which is inline JSON, "@FILE", or "-" for standard input.
Status read_config(const Invocation& in, model::ACLAuthMethod& method) {
    auto text = in.text("config");
    if (text == "-" || text.starts_with('@')) {
        DROVER_TRY(text, read_text_input(in, text == "-" ? text : text.substr(1), kConfigBytesMax));
    }
    method.clear_config();
    return model::json::decode(text, *method.mutable_config()).context("-config");
}

Status apply_flags(const Invocation& in, model::ACLAuthMethod& method) {
    if (in.given("type")) method.set_type(to_upper(in.text("type")));
    if (in.given("token-locality")) method.set_token_locality(in.text("token-locality"));
    if (in.given("token-name-format")) method.set_token_name_format(in.text("token-name-format"));
    if (in.given("max-token-ttl")) method.set_max_token_ttl(in.number("max-token-ttl"));
    if (in.given("default")) method.set_default_(in.on("default"));
    return in.given("config") ? read_config(in, method) : Status();
}

int show_rule(Invocation& in, const model::ACLBindingRule& rule) {
    if (wants_data(in)) return print_data(in, model::json::encode(rule));
    in.io.line(key_values({{"ID", rule.id()},
                           {"Description", rule.description()},
                           {"Auth Method", rule.auth_method()},
                           {"Selector", quoted(rule.selector())},
                           {"Bind Type", rule.bind_type()},
                           {"Bind Name", rule.bind_name()},
                           {"Create Time", acl_time_text(rule.create_time())},
                           {"Modify Time", acl_time_text(rule.modify_time())},
                           {"Create Index", std::to_string(rule.create_index())},
                           {"Modify Index", std::to_string(rule.modify_index())}}));
    return kExitOk;
}

std::string path_of_method(const std::string& name) {
    return "/v1/acl/auth-method/" + api::escape_segment(name);
}
std::string path_of_rule(const std::string& id) {
    return "/v1/acl/binding-rule/" + api::escape_segment(id);
}

int acl_auth_method_create(Invocation& in) {
    model::ACLAuthMethod method;
    method.set_name(in.text("name"));
    if (auto status = apply_flags(in, method); !status) return usage_error(in, status.error().message());
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto stored =
        decoded<model::ACLAuthMethod>(client->put("/v1/acl/auth-method", model::json::encode(method)));
    if (!stored) return fail(in, "Error creating ACL auth method: {}", stored.error());
    return show_method(in, *stored);
}

int acl_auth_method_update(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path = path_of_method(in.args[0]);
    auto method = decoded<model::ACLAuthMethod>(client->get(path));
    if (!method) return fail(in, "Error reading ACL auth method: {}", method.error());
    if (auto status = apply_flags(in, *method); !status) return usage_error(in, status.error().message());
    const auto stored = decoded<model::ACLAuthMethod>(client->put(path, model::json::encode(*method)));
    if (!stored) return fail(in, "Error updating ACL auth method: {}", stored.error());
    return show_method(in, *stored);
}

int acl_auth_method_delete(Invocation& in) {
    return delete_acl_object(in, "/v1/acl/auth-method/", "ACL auth method",
                             fmt::format("ACL auth method {} successfully deleted", in.args[0]));
}

int acl_auth_method_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto method = decoded<model::ACLAuthMethod>(client->get(path_of_method(in.args[0])));
    if (!method) return fail(in, "Error reading ACL auth method: {}", method.error());
    return show_method(in, *method);
}

int acl_auth_method_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto methods = get_list<model::ACLAuthMethodListStub>(*client, "/v1/acl/auth-methods");
    if (!methods) return fail(in, "Error listing ACL auth methods: {}", methods.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*methods));
    std::vector<Row> rows = {{"Name", "Type", "Default"}};
    for (const auto& method : *methods)
        rows.push_back({method.name(), method.type(), true_or_false(method.default_())});
    in.io.line(methods->empty() ? "No ACL auth methods found" : table(rows));
    return kExitOk;
}

int acl_binding_rule_create(Invocation& in) {
    model::ACLBindingRule rule;
    rule.set_description(in.text("description"));
    rule.set_auth_method(in.text("auth-method"));
    rule.set_selector(in.text("selector"));
    rule.set_bind_type(in.text("bind-type"));
    rule.set_bind_name(in.text("bind-name"));
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto stored =
        decoded<model::ACLBindingRule>(client->put("/v1/acl/binding-rule", model::json::encode(rule)));
    if (!stored) return fail(in, "Error creating ACL binding rule: {}", stored.error());
    return show_rule(in, *stored);
}

int acl_binding_rule_update(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path = path_of_rule(in.args[0]);
    auto rule = decoded<model::ACLBindingRule>(client->get(path));
    if (!rule) return fail(in, "Error reading ACL binding rule: {}", rule.error());
    const bool replace = in.on("no-merge");
    if (replace || in.given("description")) rule->set_description(in.text("description"));
    if (replace || in.given("selector")) rule->set_selector(in.text("selector"));
    if (replace || in.given("bind-type")) rule->set_bind_type(in.text("bind-type"));
    if (replace || in.given("bind-name")) rule->set_bind_name(in.text("bind-name"));
    const auto stored = decoded<model::ACLBindingRule>(client->put(path, model::json::encode(*rule)));
    if (!stored) return fail(in, "Error updating ACL binding rule: {}", stored.error());
    return show_rule(in, *stored);
}

int acl_binding_rule_delete(Invocation& in) {
    return delete_acl_object(in, "/v1/acl/binding-rule/", "ACL binding rule",
                             fmt::format("ACL binding rule {} successfully deleted", in.args[0]));
}

int acl_binding_rule_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto rule = decoded<model::ACLBindingRule>(client->get(path_of_rule(in.args[0])));
    if (!rule) return fail(in, "Error reading ACL binding rule: {}", rule.error());
    return show_rule(in, *rule);
}

int acl_binding_rule_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto rules = get_list<model::ACLBindingRuleListStub>(*client, "/v1/acl/binding-rules");
    if (!rules) return fail(in, "Error listing ACL binding rules: {}", rules.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*rules));
    std::vector<Row> rows = {{"ID", "Description", "Auth Method"}};
    for (const auto& rule : *rules) rows.push_back({rule.id(), rule.description(), rule.auth_method()});
    in.io.line(rules->empty() ? "No ACL binding rules found" : table(rows));
    return kExitOk;
}

}  // namespace

std::vector<Command> auth_method_commands() {
    const std::vector<Flag> method_flags = {
        {"type", kText, "JWT to accept an issuer's tokens, or OIDC for logins with a browser."},
        {"max-token-ttl", kDuration, "How long the issued ACL tokens are valid."},
        {"token-locality", kText, "Whether the issued tokens are local to one region or global."},
        {"token-name-format", kText,
         "The name of issued tokens. May contain ${auth_method_type}, ${auth_method_name} and "
         "${value.NAME}."},
        {"default", kBool, "Use this method when 'login' is run without -method."},
        {"config", kText, "The provider's settings: inline JSON, @FILE, or \"-\" for standard input."},
        kJson,
        kTemplate};
    const std::vector<Flag> rule_flags = {
        {"description", kText, "A description of the rule."},
        {"selector", kText,
         "An expression over the auth method's mapped claims, value.NAME and list.NAME. An empty one matches "
         "every login."},
        {"bind-type", kText, "What a matching login is granted: role, policy or management."},
        {"bind-name", kText, "The name of the role or policy. May contain ${value.NAME}."},
        kJson,
        kTemplate};
    return {
        {.name = "acl auth-method create",
         .synopsis = "Creates a JWT or OIDC auth method",
         .usage = "[options]",
         .description = "For examples, see docs/operating/oidc-and-jwt.md.",
         .flags = with(method_flags, {{"name", kText, "The auth method's name."}}),
         .run = acl_auth_method_create},
        {.name = "acl auth-method update",
         .synopsis = "Updates an auth method",
         .usage = "[options] <acl_method_name>",
         .description =
             "Settings whose flags are not given keep their current values; flag defaults do not apply.",
         .flags = method_flags,
         .args = one_argument("<acl_method_name>"),
         .run = acl_auth_method_update},
        {.name = "acl auth-method delete",
         .synopsis = "Deletes an auth method",
         .usage = "<acl_method_name>",
         .description = "Tokens that it issued remain valid.",
         .args = one_argument("<acl_method_name>"),
         .run = acl_auth_method_delete},
        {.name = "acl auth-method info",
         .synopsis = "Shows an auth method",
         .usage = "[options] <acl_method_name>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<acl_method_name>"),
         .run = acl_auth_method_info},
        {.name = "acl auth-method list",
         .synopsis = "Lists auth methods",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = acl_auth_method_list},
        {.name = "acl binding-rule create",
         .synopsis = "Creates a rule that grants a role or policy at login",
         .usage = "[options]",
         .flags = with(rule_flags, {{"auth-method", kText, "The auth method that the rule applies to."}}),
         .run = acl_binding_rule_create},
        {.name = "acl binding-rule update",
         .synopsis = "Updates a binding rule",
         .usage = "[options] <acl_binding_rule_id>",
         .flags = with(rule_flags, {{"no-merge", kBool, "Clear the settings whose flags are not given."}}),
         .args = one_argument("<acl_binding_rule_id>"),
         .run = acl_binding_rule_update},
        {.name = "acl binding-rule delete",
         .synopsis = "Deletes a binding rule",
         .usage = "<acl_binding_rule_id>",
         .description = "Existing tokens keep the roles and policies that it granted.",
         .args = one_argument("<acl_binding_rule_id>"),
         .run = acl_binding_rule_delete},
        {.name = "acl binding-rule info",
         .synopsis = "Shows a binding rule",
         .usage = "[options] <acl_binding_rule_id>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<acl_binding_rule_id>"),
         .run = acl_binding_rule_info},
        {.name = "acl binding-rule list",
         .synopsis = "Lists binding rules",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = acl_binding_rule_list},
    };
}

}  // namespace drover::cli
