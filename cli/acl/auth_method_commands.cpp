// SPDX-License-Identifier: Apache-2.0
// acl auth-method and binding-rule: who may log in, and what they get.
#include "base/strings.h"
#include "cli/acl/acl_common.h"
#include "cli/framework/spec_file.h"
#include "cli/verbs.h"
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
    return kExitOk;
}

// JSON, or "@" and the path of a file with it, or "-": standard input.
Status read_config(const Invocation& in, model::ACLAuthMethod& method) {
    auto text = in.text("config");
    if (text == "-" || text.starts_with('@')) {
        DROVER_TRY(text, read_input(in, text == "-" ? text : text.substr(1), kConfigBytesMax));
    }
    method.clear_config();
    return model::json::decode(text, *method.mutable_config()).context("-config");
}

Status apply_flags(const Invocation& in, model::ACLAuthMethod& method) {
    if (in.given("type")) method.set_type(in.text("type"));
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
                           {"Create Time", time_of(rule.create_time())},
                           {"Modify Time", time_of(rule.modify_time())},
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

}  // namespace

int acl_auth_method_create(Invocation& in) {
    model::ACLAuthMethod method;
    method.set_name(in.text("name"));
    if (auto status = apply_flags(in, method); !status) return usage_error(in, status.error().message());
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto made =
        decoded<model::ACLAuthMethod>(client->put("/v1/acl/auth-method", model::json::encode(method)));
    if (!made) return fail(in, "Error creating ACL auth method: {}", made.error().message());
    return show_method(in, *made);
}

int acl_auth_method_update(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path = path_of_method(in.args[0]);
    auto method = decoded<model::ACLAuthMethod>(client->get(path));
    if (!method) return fail(in, "Error reading ACL auth method: {}", method.error().message());
    if (auto status = apply_flags(in, *method); !status) return usage_error(in, status.error().message());
    const auto made = decoded<model::ACLAuthMethod>(client->put(path, model::json::encode(*method)));
    if (!made) return fail(in, "Error updating ACL auth method: {}", made.error().message());
    return show_method(in, *made);
}

int acl_auth_method_delete(Invocation& in) {
    return delete_access(in, "/v1/acl/auth-method/", "ACL auth method",
                         fmt::format("ACL auth method {} successfully deleted", in.args[0]));
}

int acl_auth_method_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto method = decoded<model::ACLAuthMethod>(client->get(path_of_method(in.args[0])));
    if (!method) return fail(in, "Error reading ACL auth method: {}", method.error().message());
    return show_method(in, *method);
}

int acl_auth_method_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto methods = get_list<model::ACLAuthMethodListStub>(*client, "/v1/acl/auth-methods");
    if (!methods) return fail(in, "Error listing ACL auth methods: {}", methods.error().message());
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
    const auto made =
        decoded<model::ACLBindingRule>(client->put("/v1/acl/binding-rule", model::json::encode(rule)));
    if (!made) return fail(in, "Error creating ACL binding rule: {}", made.error().message());
    return show_rule(in, *made);
}

int acl_binding_rule_update(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path = path_of_rule(in.args[0]);
    auto rule = decoded<model::ACLBindingRule>(client->get(path));
    if (!rule) return fail(in, "Error reading ACL binding rule: {}", rule.error().message());
    const bool whole = in.on("no-merge");
    if (whole || in.given("description")) rule->set_description(in.text("description"));
    if (whole || in.given("selector")) rule->set_selector(in.text("selector"));
    if (whole || in.given("bind-type")) rule->set_bind_type(in.text("bind-type"));
    if (whole || in.given("bind-name")) rule->set_bind_name(in.text("bind-name"));
    const auto made = decoded<model::ACLBindingRule>(client->put(path, model::json::encode(*rule)));
    if (!made) return fail(in, "Error updating ACL binding rule: {}", made.error().message());
    return show_rule(in, *made);
}

int acl_binding_rule_delete(Invocation& in) {
    return delete_access(in, "/v1/acl/binding-rule/", "ACL binding rule",
                         fmt::format("ACL binding rule {} successfully deleted", in.args[0]));
}

int acl_binding_rule_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto rule = decoded<model::ACLBindingRule>(client->get(path_of_rule(in.args[0])));
    if (!rule) return fail(in, "Error reading ACL binding rule: {}", rule.error().message());
    return show_rule(in, *rule);
}

int acl_binding_rule_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto rules = get_list<model::ACLBindingRuleListStub>(*client, "/v1/acl/binding-rules");
    if (!rules) return fail(in, "Error listing ACL binding rules: {}", rules.error().message());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*rules));
    std::vector<Row> rows = {{"ID", "Description", "Auth Method"}};
    for (const auto& rule : *rules) rows.push_back({rule.id(), rule.description(), rule.auth_method()});
    in.io.line(rules->empty() ? "No ACL binding rules found" : table(rows));
    return kExitOk;
}

}  // namespace drover::cli
