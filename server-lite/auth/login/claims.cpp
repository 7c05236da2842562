// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/claims.h"

#include <cmath>

#include "base/json.h"
#include "base/strings.h"
#include "model/filter.h"

namespace drover::server {
namespace {

constexpr size_t kTokenNameBytesMax = 256;

const jwt::Claims* find_claim(const jwt::Claims& claims, const std::string& name) {
    if (!name.starts_with('/')) {
        const auto found = claims.find(name);
        return found == claims.end() ? nullptr : &*found;
    }
    const auto* at = &claims;  // Resolve `name` as a JSON pointer.
    for (const auto& part : split(std::string_view(name).substr(1), '/')) {
        if (const auto index = parse_uint(part); index && at->is_array() && *index < at->size()) {
            at = &(*at)[*index];
            continue;
        }
        const auto found =
            at->is_object() ? at->find(replace_all(replace_all(part, "~1", "/"), "~0", "~")) : at->end();
        if (found == at->end()) return nullptr;
        at = &*found;
    }
    return at;
}

// Converts a claim, or an item of a list claim, to a string. As in Nomad, numbers lose their fraction,
// and arrays become JSON.
Result<std::string> claim_text(const std::string& name, const jwt::Claims& claim) {
    if (claim.is_string()) return claim.get<std::string>();
    if (claim.is_number_float())
        return fmt::format("{:.0f}", std::trunc(claim.get<double>()) + 0.0);  // not "-0"
    if (claim.is_number() || claim.is_boolean() || claim.is_array()) return dump_json_or_throw(claim);
    return make_error(Code::Unauthenticated,
                      "the claim {:?} has a value of type {}, which selectors cannot use: correct "
                      "the auth method's ClaimMappings or ListClaimMappings",
                      name, claim.type_name());
}

using Lookup = std::function<std::optional<std::string>(const std::string& name)>;

// Substitutes each ${name}. Returns nullopt if one has no value.
std::optional<std::string> interpolate(std::string_view text, const Lookup& lookup) {
    std::string out;
    for (size_t at = 0; at < text.size();) {
        const auto begin = text.find("${", at),
                   end = text.find('}', begin == text.npos ? text.size() : begin);
        if (end == text.npos) return out.append(text.substr(at));
        const auto value = lookup(std::string(trim(text.substr(begin + 2, end - begin - 2))));
        if (!value) return std::nullopt;
        out.append(text.substr(at, begin - at)).append(*value);
        at = end + 1;
    }
    return out;
}

std::optional<std::string> claim_value(const model::LoginClaims& claims, const std::string& name) {
    constexpr std::string_view kValue = "value.";
    if (!name.starts_with(kValue)) return std::nullopt;
    const auto found = claims.value().find(name.substr(kValue.size()));
    if (found == claims.value().end()) return std::nullopt;
    return found->second;
}

Result<model::Filter> read_selector(const std::string& selector) {
    const model::Filter::View views[] = {{model::LoginClaims::descriptor(), ""}};
    return model::Filter::parse(selector, views);
}

// Applies a matching rule to the token. Ignores roles and policies that do not exist.
void bind(const State& state, const model::ACLBindingRule& rule, const std::string& name,
          model::ACLToken& token) {
    if (rule.bind_type() == "management") {
        token.set_type("management");
    } else if (rule.bind_type() == "policy") {
        const auto& own = token.policies();
        if (state.access_policies.get(name) && std::find(own.begin(), own.end(), name) == own.end())
            token.add_policies(name);
    } else {
        for (const auto& role : state.access_roles.in(AccessRoles::ByName, name)) {
            if (std::any_of(token.roles().begin(), token.roles().end(),
                            [&](const auto& link) { return link.id() == role->id(); }))
                continue;
            auto& link = *token.add_roles();
            link.set_id(role->id());
            link.set_name(role->name());
        }
    }
}

std::string token_name(const model::ACLAuthMethod& method, const model::LoginClaims& claims) {
    auto name = interpolate(method.token_name_format(),
                            [&](const std::string& placeholder) -> std::optional<std::string> {
                                if (placeholder == "auth_method_type") return method.type();
                                if (placeholder == "auth_method_name") return method.name();
                                return claim_value(claims, placeholder).value_or("");
                            });
    // Truncate at a UTF-8 character boundary.
    size_t size = 0;
    while (size < name->size()) {
        const auto letter = std::max<size_t>(1, utf8_length(*name, size));
        if (size + letter > kTokenNameBytesMax) break;
        size += letter;
    }
    return valid_utf8(name->substr(0, size));
}

}  // namespace

Result<model::LoginClaims> mapped_claims(const model::ACLAuthMethodConfig& config,
                                         const jwt::Claims& claims) {
    model::LoginClaims out;
    for (const auto& [name, as] : config.claim_mappings()) {
        const auto* claim = find_claim(claims, name);
        if (!claim || claim->is_null()) continue;
        DROVER_TRY((*out.mutable_value())[as], claim_text(name, *claim));
    }
    for (const auto& [name, as] : config.list_claim_mappings()) {
        const auto* claim = find_claim(claims, name);
        if (!claim || claim->is_null()) continue;
        auto& list = (*out.mutable_list())[as];
        for (const auto& item : claim->is_array() ? *claim : jwt::Claims::array({*claim})) {
            DROVER_TRY(auto text, claim_text(name, item));
            if (!text.empty()) list.add_values(std::move(text));
        }
    }
    return out;
}

Status check_placeholders(std::string_view text, bool is_token_name) {
    std::string unknown;
    interpolate(text, [&](const std::string& placeholder) -> std::optional<std::string> {
        const bool of_method =
            is_token_name && (placeholder == "auth_method_type" || placeholder == "auth_method_name");
        if (!of_method && (!placeholder.starts_with("value.") || placeholder == "value."))
            unknown = placeholder;
        return "";
    });
    if (unknown.empty()) return {};
    return make_error(Code::InvalidArgument,
                      "\"{}\": unknown placeholder ${{{}}}: expected ${{value.NAME}}{}", text, unknown,
                      is_token_name ? ", ${auth_method_name} or ${auth_method_type}" : "");
}

Status check_selector(const std::string& selector) {
    const auto filter = read_selector(selector);
    return filter ? Status() : Status(filter.error());
}

Result<model::ACLToken> token_of_login(const State& state, const model::ACLAuthMethod& method,
                                       const model::LoginClaims& claims) {
    const std::shared_ptr<const google::protobuf::Message> item(std::shared_ptr<void>(), &claims);
    model::ACLToken token;
    token.set_type("client");
    for (const auto& rule : state.binding_rules.in(BindingRules::ByMethod, method.name())) {
        auto filter = read_selector(rule->selector());
        if (!filter || !filter->matches([&](size_t) { return item; })) continue;
        const auto name =
            interpolate(rule->bind_name(), [&](const std::string& placeholder) -> std::optional<std::string> {
                const auto value = claim_value(claims, placeholder);
                return value ? std::optional(to_lower(*value)) : std::nullopt;
            });
        if (name) bind(state, *rule, *name, token);
    }
    if (token.type() == "management") {
        token.clear_policies();
        token.clear_roles();
    } else if (token.policies().empty() && token.roles().empty()) {
        return Error(Code::InvalidArgument, "no role or policy bindings matched");
    }
    token.set_name(token_name(method, claims));
    token.set_global(method.token_locality() == "global");
    return token;
}

}  // namespace drover::server
