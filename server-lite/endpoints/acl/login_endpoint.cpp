// SPDX-License-Identifier: Apache-2.0
// The Login service: auth methods, binding rules, JWT and OIDC logins, and one-time tokens.
#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "http/url.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/login.pb.h"
#include "server-lite/auth/login/claims.h"
#include "server-lite/auth/login/client_assertion.h"
#include "server-lite/auth/login/oidc.h"
#include "server-lite/endpoints/acl/acl_responses.h"
#include "server-lite/endpoints/acl/acl_writes.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/key_rotator.h"
#include "server-lite/leader/signer.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr int64_t kOneTimeNs = 10 * kMinute;
constexpr std::string_view kNameFormat = "${auth_method_type}-${auth_method_name}";

using cluster::AuthMethodResponse;
using cluster::BindingRuleResponse;
using cluster::TokenResponse;

// ---- auth methods

Status check_algorithms(const model::ACLAuthMethodConfig& config) {
    const auto known = jwt::supported_algorithms();
    for (const auto& name : config.signing_algs())
        if (std::ranges::find(known, name) == known.end())
            return invalid(
                fmt::format("SigningAlgs: found \"{}\", expected one of {}", name, join(known, ", ")));
    return {};
}

Status check_addresses(const model::ACLAuthMethodConfig& config) {
    for (const auto& [name, url] : {std::pair("JWKSURL", &config.jwks_url()),
                                    std::pair("OIDCDiscoveryURL", &config.oidc_discovery_url())})
        if (!url->empty())
            if (const auto parsed = http::parse_url(*url); !parsed)
                return invalid(fmt::format("{}: {}", name, parsed.error().message()));
    const auto check_ca = [](const char* name, const std::string& pem) -> Status {
        if (pem.empty()) return {};
        http::TlsOptions options;
        options.ca_pem = pem;
        const auto change = http::TlsContext::create(options);
        return change ? Status() : Status(invalid(fmt::format("{}: {}", name, change.error().message())));
    };
    DROVER_CHECK(check_ca("JWKSCACert", config.jwks_ca_cert()));
    for (const auto& pem : config.discovery_ca_pem()) DROVER_CHECK(check_ca("DiscoveryCaPem", pem));
    return {};
}

Status check_config(const std::string& type, const model::ACLAuthMethodConfig& config) {
    DROVER_CHECK(check_addresses(config));
    DROVER_CHECK(check_algorithms(config));
    const auto& pems = config.jwt_validation_pub_keys();
    if (type == "JWT") {
        const int ways = !pems.empty() + !config.jwks_url().empty() + !config.oidc_discovery_url().empty();
        if (ways != 1)
            return invalid("Config: set exactly one of JWTValidationPubKeys, JWKSURL and OIDCDiscoveryURL");
        if (pems.empty()) return {};
        const auto keys = jwt::PublicKeys::from_pem({pems.begin(), pems.end()});
        return keys ? Status() : Status(invalid("JWTValidationPubKeys: " + keys.error().message()));
    }
    if (config.oidc_discovery_url().empty()) return invalid("Config: OIDCDiscoveryURL is missing");
    if (config.oidc_client_id().empty()) return invalid("Config: OIDCClientID is missing");
    return {};
}

// Keeps the stored values of fields that an update omits.
void keep_omitted_fields(const model::ACLAuthMethod& before, model::ACLAuthMethod& method) {
    if (method.type().empty()) method.set_type(before.type());
    if (method.token_locality().empty()) method.set_token_locality(before.token_locality());
    if (method.token_name_format().empty()) method.set_token_name_format(before.token_name_format());
    if (method.max_token_ttl() == 0) method.set_max_token_ttl(before.max_token_ttl());
    if (!method.has_config()) *method.mutable_config() = before.config();
    method.set_create_time(before.create_time());
}

// Replaces the placeholder of a redacted secret with the stored secret.
Status restore_secret(std::string_view field, const std::string& stored, std::string& secret) {
    if (secret != kRedactedSecret) return {};
    if (stored.empty())
        return invalid(fmt::format("Config: {} is the placeholder \"{}\": provide the real value again",
                                   field, kRedactedSecret));
    secret = stored;
    return {};
}

Status restore_secrets(const model::ACLAuthMethodConfig& stored, model::ACLAuthMethodConfig& config) {
    if (config.oidc_client_assertion().has_private_key()) {
        auto& key = *config.mutable_oidc_client_assertion()->mutable_private_key();
        DROVER_CHECK(restore_secret("PemKey", stored.oidc_client_assertion().private_key().pem_key(),
                                    *key.mutable_pem_key()));
    }
    return restore_secret("OIDCClientSecret", stored.oidc_client_secret(),
                          *config.mutable_oidc_client_secret());
}

Status complete_method(const Replica& replica, const State& state, model::ACLAuthMethod& method) {
    DROVER_CHECK(require_acls(replica));
    DROVER_CHECK(check_name("auth method", method.name()));
    method.set_create_time(replica.runtime.unix_now());
    method.set_modify_time(method.create_time());
    const auto before = state.auth_methods.get(method.name());
    if (before) keep_omitted_fields(*before, method);
    if (method.type() != "OIDC" && method.type() != "JWT")
        return invalid(fmt::format("invalid auth method type \"{}\": expected OIDC or JWT", method.type()));
    if (method.token_locality() != "local" && method.token_locality() != "global")
        return invalid(
            fmt::format("invalid token locality \"{}\": expected local or global", method.token_locality()));
    const auto& limits = replica.options.config->acl();
    const auto shortest = limits.token_min_expiration_ttl(), longest = limits.token_max_expiration_ttl();
    if (method.max_token_ttl() < shortest || method.max_token_ttl() > longest)
        return invalid(fmt::format("MaxTokenTTL is {}, expected {} to {}",
                                   format_duration(method.max_token_ttl()), format_duration(shortest),
                                   format_duration(longest)));
    if (method.token_name_format().empty()) method.set_token_name_format(std::string(kNameFormat));
    DROVER_CHECK(check_placeholders(method.token_name_format(), true));
    if (!method.has_config()) return invalid("the auth method has no Config");
    auto& config = *method.mutable_config();
    DROVER_CHECK(check_config(method.type(), config));
    DROVER_CHECK(restore_secrets(before ? before->config() : model::ACLAuthMethodConfig(), config));
    if (config.oidc_client_assertion().ByteSizeLong() == 0) config.clear_oidc_client_assertion();
    if (!config.has_oidc_client_assertion()) return {};
    return complete_client_assertion(config).context("Config: OIDCClientAssertion");
}

void put_method(Replica& replica, const cluster::PutAuthMethodRequest& r, Reply<AuthMethodResponse> done) {
    cmd::LoginChange change;
    auto& method = *change.add_auth_methods() = r.method();
    if (auto status = complete_method(replica, *replica.store.snapshot(), method); !status)
        return done(std::move(status).error());
    const auto respond = respond_with_row<AuthMethodResponse, AuthMethods>(method.name());
    propose_change<AuthMethodResponse>(replica, r.write(), std::move(change), std::move(done), respond);
}

void remove_method(Replica& replica, const cluster::DeleteByNameRequest& r, Reply<cluster::WriteMeta> done) {
    if (auto on = require_acls(replica); !on) return done(std::move(on).error());
    if (!replica.store.snapshot()->auth_methods.get(r.name()))
        return done(Error(Code::NotFound, "ACL auth-method not found"));
    cmd::LoginChange change;
    change.add_removed_auth_methods(r.name());
    propose_change(replica, r.write(), std::move(change), std::move(done));
}

// ---- binding rules

Status complete_rule(const Replica& replica, const State& state, model::ACLBindingRule& rule) {
    DROVER_CHECK(require_acls(replica));
    rule.set_modify_time(replica.runtime.unix_now());
    rule.set_create_time(rule.modify_time());
    if (rule.id().empty()) {
        rule.set_id(replica.runtime.new_uuid());
    } else {
        const auto before = state.binding_rules.get(rule.id());
        if (!before) return Error(Code::NotFound, "ACL binding rule not found");
        if (rule.auth_method().empty()) rule.set_auth_method(before->auth_method());
        rule.set_create_time(before->create_time());
    }
    DROVER_CHECK(check_description(rule.description()));
    if (!state.auth_methods.get(rule.auth_method()))
        return invalid(fmt::format("auth method \"{}\" does not exist", rule.auth_method()));
    if (auto selector = check_selector(rule.selector()); !selector)
        return invalid("Selector: " + selector.error().message());
    if (rule.bind_type() == "management")
        return rule.bind_name().empty()
                   ? Status()
                   : Status(invalid("BindName must be empty when BindType is \"management\""));
    if (rule.bind_type() != "role" && rule.bind_type() != "policy")
        return invalid(
            fmt::format("invalid BindType \"{}\": expected role, policy or management", rule.bind_type()));
    if (rule.bind_name().empty())
        return invalid(fmt::format("BindName is missing: expected the name of a {}", rule.bind_type()));
    return check_placeholders(rule.bind_name(), false);
}

void put_rule(Replica& replica, const cluster::PutBindingRuleRequest& r, Reply<BindingRuleResponse> done) {
    cmd::LoginChange change;
    auto& rule = *change.add_binding_rules() = r.rule();
    if (auto status = complete_rule(replica, *replica.store.snapshot(), rule); !status)
        return done(std::move(status).error());
    const auto respond = respond_with_row<BindingRuleResponse, BindingRules>(rule.id());
    propose_change<BindingRuleResponse>(replica, r.write(), std::move(change), std::move(done), respond);
}

void remove_rule(Replica& replica, const cluster::DeleteByNameRequest& r, Reply<cluster::WriteMeta> done) {
    if (auto on = require_acls(replica); !on) return done(std::move(on).error());
    if (!replica.store.snapshot()->binding_rules.get(r.name()))
        return done(Error(Code::NotFound, "ACL binding rule not found"));
    cmd::LoginChange change;
    change.add_removed_binding_rules(r.name());
    propose_change(replica, r.write(), std::move(change), std::move(done));
}

// ---- logins

Result<AuthMethodPtr> method_for(const Replica& replica, const std::string& name, std::string_view type) {
    DROVER_CHECK(require_acls(replica));
    const auto method = replica.store.snapshot()->auth_methods.get(name);
    if (!method) return invalid(fmt::format("auth method \"{}\" does not exist", name));
    if (method->type() != type)
        return invalid(fmt::format("auth method \"{}\" is of type {}, not {}", name, method->type(), type));
    return method;
}

// Issues an ACL token for verified claims, according to the binding rules.
void issue_token(Replica& replica, const model::ACLAuthMethod& method, const cluster::WriteOptions& write,
                 const jwt::Claims& claims, Reply<TokenResponse> done) {
    if (method.config().verbose_logging()) {
        std::vector<std::string> names;
        for (const auto& [name, value] : claims.items()) names.push_back(name);
        log::info("server.login", "received login claims",
                  {{"method", method.name()}, {"claims", join(names, " ")}});
    }
    const auto mapped = mapped_claims(method.config(), claims);
    if (!mapped) return done(mapped.error());
    auto token = token_of_login(*replica.store.snapshot(), method, *mapped);
    if (!token) return done(std::move(token).error());
    if (const auto subject = claims.find("sub");
        subject != claims.end() && subject->is_string() && has(*replica.store.snapshot(), Feature::RunOwners))
        token->set_login_identity(fmt::format("{}/{:.255}", method.name(), subject->get<std::string>()));
    token->set_accessor_id(replica.runtime.new_uuid());
    token->set_secret_id(replica.runtime.new_uuid());
    token->set_create_time(replica.runtime.unix_now());
    token->set_expiration_time(token->create_time() + method.max_token_ttl());
    token->set_expiration_ttl(method.max_token_ttl());
    cmd::AccessChange change;
    *change.add_tokens() = std::move(*token);
    const auto respond = respond_with_row<TokenResponse, AccessTokens>(change.tokens(0).accessor_id());
    propose_change<TokenResponse>(replica, write, std::move(change), std::move(done), respond);
}

void jwt_login(Replica& replica, IdentityProviders& providers, const cluster::JwtLoginRequest& r,
               Reply<TokenResponse> done) {
    const auto method = method_for(replica, r.auth_method(), "JWT");
    if (!method) return done(method.error());
    if (r.token().empty()) return done(invalid("LoginToken is missing"));
    verify_jwt(providers, replica.runtime, *method, r.token(),
               [&replica, method = *method, write = r.write(),
                done = std::move(done)](const Result<jwt::Claims>& claims) {
                   claims ? issue_token(replica, *method, write, *claims, done) : done(claims.error());
               });
}

Status check_redirect(const model::ACLAuthMethod& method, const std::string& uri, const std::string& nonce) {
    const auto& allowed = method.config().allowed_redirect_uris();
    if (std::find(allowed.begin(), allowed.end(), uri) == allowed.end())
        return invalid(
            fmt::format("RedirectURI \"{}\" is not among the AllowedRedirectURIs of auth method \"{}\"", uri,
                        method.name()));
    return nonce.empty() || nonce.size() > 256 ? Status(invalid("ClientNonce: expected 1 to 256 bytes"))
                                               : Status();
}

void begin_oidc(Replica& replica, Keyring& keyring, IdentityProviders& providers,
                const DutyRef<KeyRotator>& current_keys, const cluster::OidcUrlRequest& r,
                Reply<cluster::OidcUrlResponse> done) {
    const auto method = method_for(replica, r.auth_method(), "OIDC");
    if (!method) return done(method.error());
    if (auto good = check_redirect(**method, r.redirect_uri(), r.client_nonce()); !good)
        return done(std::move(good).error());
    const auto active_key = [current_keys](KeyRotator::Done then) {
        const auto keys = current_keys();
        keys ? keys->active(std::move(then)) : then(no_leader_error());
    };
    oidc_url(replica.runtime, keyring, providers, active_key, *method, r,
             [done = std::move(done)](Result<std::string> url) {
                 if (!url) return done(std::move(url).error());
                 cluster::OidcUrlResponse response;
                 response.set_url(std::move(*url));
                 done(std::move(response));
             });
}

void complete_oidc(Replica& replica, Keyring& keyring, IdentityProviders& providers,
                   const DutyRef<Signer>& current_signer, const cluster::OidcCompleteRequest& r,
                   Reply<TokenResponse> done) {
    const auto method = method_for(replica, r.auth_method(), "OIDC");
    if (!method) return done(method.error());
    if (auto good = check_redirect(**method, r.redirect_uri(), r.client_nonce()); !good)
        return done(std::move(good).error());
    if (r.code().empty() || r.state().empty()) return done(invalid("Code and State are required"));
    const auto complete = [&replica, &keyring, &providers, method = *method, r,
                           done](const std::optional<jwt::SigningKey>& cluster_key) {
        oidc_complete(replica.runtime, keyring, providers, method, r, cluster_key,
                      [&replica, method, write = r.write(), done](const Result<jwt::Claims>& claims) {
                          claims ? issue_token(replica, *method, write, *claims, done) : done(claims.error());
                      });
    };
    if (!signs_with_cluster_key((*method)->config())) return complete(std::nullopt);
    const auto signer = current_signer();
    if (!signer) return done(no_leader_error());
    signer->active(
        [complete, done](const Result<jwt::SigningKey>& key) { key ? complete(*key) : done(key.error()); });
}

// ---- one-time tokens

void make_one_time(Replica& replica, TokenResolver& resolver, const cluster::StatusRequest& r,
                   Reply<cluster::OneTimeTokenResponse> done) {
    if (auto on = require_acls(replica); !on) return done(std::move(on).error());
    const auto caller = resolver.resolve(*replica.store.snapshot(), r.auth_token());
    if (!caller) return done(caller.error());
    if (!(*caller)->token) return done(permission_denied());
    cmd::LoginChange change;
    auto& token = *change.mutable_one_time_token();
    token.set_one_time_secret_id(replica.runtime.new_uuid());
    token.set_accessor_id((*caller)->token->accessor_id());
    token.set_expires_at(replica.runtime.unix_now() + kOneTimeNs);
    propose_change<cluster::OneTimeTokenResponse>(replica, {}, change, std::move(done),
                                                  [token](const State&, uint64_t index) {
                                                      cluster::OneTimeTokenResponse response;
                                                      response.mutable_meta()->set_index(index);
                                                      *response.mutable_token() = token;
                                                      response.mutable_token()->set_create_index(index);
                                                      response.mutable_token()->set_modify_index(index);
                                                      return response;
                                                  });
}

TokenResponse exchanged(const State& state, const std::string& secret, uint64_t index) {
    TokenResponse response;
    response.mutable_meta()->set_index(index);
    for (const auto& used : state.one_time_tokens.in(OneTimeTokens::BySecret, secret))
        if (const auto token = state.access_tokens.get(used->accessor_id())) set_object(response, *token);
    return response;
}

void exchange_one_time(Replica& replica, const cluster::OneTimeExchangeRequest& r,
                       Reply<TokenResponse> done) {
    if (auto on = require_acls(replica); !on) return done(std::move(on).error());
    if (r.secret().empty()) return done(invalid("OneTimeSecretID is missing"));
    cmd::LoginChange change;
    change.set_exchanged(r.secret());
    propose_change<TokenResponse>(replica, r.write(), std::move(change), std::move(done),
                                  [secret = r.secret()](const State& state, uint64_t index) {
                                      return exchanged(state, secret, index);
                                  });
}

}  // namespace

void register_login_endpoints(Endpoints& e, Keyring& keyring, IdentityProviders& providers,
                              const DutyRef<KeyRotator>& current_keys,
                              const DutyRef<Signer>& current_signer) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    const auto methods = [](const auto&) { return Keys{watch::table(TableId::AuthMethods)}; };
    const auto rules = [](const auto&) { return Keys{watch::table(TableId::BindingRules)}; };
    const auto again = respond_to_retry<TokenResponse, AccessTokens>;

    e.read<ListRequest, AuthMethodListResponse>(
        "Login.AuthMethods", methods,
        [&replica](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_CHECK(require_acls(replica));
            s.auth_methods.each([&](std::string_view, const RowPtr<AuthMethods>& method) {
                if (!method->name().starts_with(r.query().prefix())) return;
                auto& stub = *out.add_methods();
                stub.set_create_index(method->create_index());
                stub.set_modify_index(method->modify_index());
                stub.set_name(method->name());
                stub.set_type(method->type());
                stub.set_default_(method->default_());
                stub.set_hash(content_hash(*method));
            });
            return s.table(TableId::AuthMethods);
        });
    e.read<NameRequest, AuthMethodResponse>(
        "Login.GetAuthMethod", methods,
        [&replica](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_CHECK(require_acls(replica));
            if (const auto method = s.auth_methods.get(r.name())) set_object(out, *method);
            return s.table(TableId::AuthMethods);
        });
    e.write<PutAuthMethodRequest, AuthMethodResponse>("Login.PutAuthMethod",
                                                      bind_handler(put_method, replica),
                                                      respond_to_retry<AuthMethodResponse, AuthMethods>);
    e.write<DeleteByNameRequest, WriteMeta>("Login.DeleteAuthMethod", bind_handler(remove_method, replica));

    e.read<ListRequest, BindingRuleListResponse>(
        "Login.BindingRules", rules,
        [&replica](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_CHECK(require_acls(replica));
            s.binding_rules.each([&](std::string_view, const RowPtr<BindingRules>& rule) {
                if (!rule->id().starts_with(r.query().prefix())) return;
                auto& stub = *out.add_rules();
                stub.set_create_index(rule->create_index());
                stub.set_modify_index(rule->modify_index());
                stub.set_id(rule->id());
                stub.set_description(rule->description());
                stub.set_auth_method(rule->auth_method());
                stub.set_hash(content_hash(*rule));
            });
            return s.table(TableId::BindingRules);
        });
    e.read<NameRequest, BindingRuleResponse>(
        "Login.GetBindingRule", rules,
        [&replica](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_CHECK(require_acls(replica));
            if (const auto rule = s.binding_rules.get(r.name())) set_object(out, *rule);
            return s.table(TableId::BindingRules);
        });
    e.write<PutBindingRuleRequest, BindingRuleResponse>("Login.PutBindingRule",
                                                        bind_handler(put_rule, replica),
                                                        respond_to_retry<BindingRuleResponse, BindingRules>);
    e.write<DeleteByNameRequest, WriteMeta>("Login.DeleteBindingRule", bind_handler(remove_rule, replica));

    e.write<JwtLoginRequest, TokenResponse>("Login.WithJwt", bind_handler(jwt_login, replica, providers),
                                            again);
    e.handle<OidcUrlRequest, OidcUrlResponse>(
        "Login.OidcUrl", bind_handler(begin_oidc, replica, keyring, providers, current_keys));
    e.write<OidcCompleteRequest, TokenResponse>(
        "Login.OidcComplete", bind_handler(complete_oidc, replica, keyring, providers, current_signer),
        again);
    e.handle<StatusRequest, OneTimeTokenResponse>("Login.MakeOneTimeToken",
                                                  bind_handler(make_one_time, replica, resolver));
    e.write<OneTimeExchangeRequest, TokenResponse>(
        "Login.ExchangeOneTimeToken", bind_handler(exchange_one_time, replica),
        [](const auto& r, const State& s, uint64_t index) { return exchanged(s, r.secret(), index); });
}

}  // namespace drover::server
