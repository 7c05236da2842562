// SPDX-License-Identifier: Apache-2.0
// `login`: exchanges a JWT or an OIDC login for an ACL token.
#include "api/server/request.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cli/acl/acl_common.h"
#include "cli/acl/login_callback.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "proto/cluster/login.pb.h"

namespace drover::cli {
namespace {

// Returns the auth method named by -method, or the default one. It must match -type if that is given.
Result<model::ACLAuthMethodListStub> choose_method(const Invocation& in, api::Client& client) {
    DROVER_TRY(const auto methods, get_list<model::ACLAuthMethodListStub>(client, "/v1/acl/auth-methods"));
    const auto name = in.text("method"), type = to_upper(in.text("type"));
    for (const auto& method : methods)
        if ((name.empty() ? method.default_() : method.name() == name) &&
            (type.empty() || method.type() == type))
            return method;
    std::vector<std::string> known;
    for (const auto& method : methods) known.push_back(fmt::format("{} ({})", method.name(), method.type()));
    return make_error(Code::NotFound, "{}; {}",
                      name.empty() ? std::string("there is no default auth method: specify one with -method")
                                   : fmt::format("there is no auth method \"{}\"{}", name,
                                                 type.empty() ? "" : " of type " + type),
                      known.empty() ? "no auth methods are configured" : "known: " + join(known, ", "));
}

Result<model::ACLToken> login_by_jwt(const Invocation& in, api::Client& client, const std::string& method) {
    cluster::JwtLoginRequest request;
    request.set_auth_method(method);
    request.set_token(in.text("login-token"));
    if (request.token() == "-") {
        DROVER_TRY(const auto text, read_text_input(in, "-", 64u << 10));
        request.set_token(std::string(trim(text)));
    }
    return decoded<model::ACLToken>(client.put("/v1/acl/login", model::json::encode(request)));
}

Result<model::ACLToken> login_by_oidc(const Invocation& in, api::Client& client, const std::string& method) {
    const auto address = in.text("oidc-callback-addr");
    DROVER_TRY(const auto callback, LoginCallback::listen(address));
    cluster::OidcUrlRequest begin;
    begin.set_auth_method(method);
    begin.set_redirect_uri("http://" + address + "/oidc/callback");
    begin.set_client_nonce(new_uuid());
    DROVER_TRY(const auto where, decoded<cluster::OidcUrlResponse>(
                                     client.put("/v1/acl/oidc/auth-url", model::json::encode(begin))));
    in.io.err(fmt::format("To log in, open this address in a browser:\n\n    {}\n\n", where.url()));

    cluster::OidcCompleteRequest end;
    api::Request auth_url;
    const auto query = where.url().find('?');
    DROVER_CHECK(
        api::parse_target("/" + (query == std::string::npos ? "" : where.url().substr(query)), auth_url));
    end.set_state(auth_url.param_or("state", ""));
    DROVER_TRY(const auto authorization, callback.wait_for_code(end.state()));
    end.set_code(authorization.code);
    end.set_issuer(authorization.issuer);
    end.set_auth_method(method);
    end.set_redirect_uri(begin.redirect_uri());
    end.set_client_nonce(begin.client_nonce());
    return decoded<model::ACLToken>(client.put("/v1/acl/oidc/complete-auth", model::json::encode(end)));
}

int login(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto method = choose_method(in, *client);
    if (!method) return fail(in, "Error selecting an auth method: {}", method.error());
    const bool jwt = method->type() == "JWT";
    if (jwt && in.text("login-token").empty())
        return usage_error(
            in, "Auth method " + quoted(method->name()) + " requires a JWT: pass it with -login-token");
    const auto token =
        jwt ? login_by_jwt(in, *client, method->name()) : login_by_oidc(in, *client, method->name());
    if (!token) return fail(in, "Error logging in: {}", token.error());
    if (!wants_data(in))
        in.io.line(fmt::format("Successfully logged in via {} and {}\n", method->type(), method->name()));
    return show_token(in, *token);
}

}  // namespace

std::vector<Command> login_commands() {
    return {
        {.name = "login",
         .synopsis = "Logs in with OIDC or a JWT to get an ACL token",
         .usage = "[options]",
         .description =
             "With an OIDC auth method, prints a URL to open in your browser and waits for you to log in. "
             "Prints the token, including the secret ID to use with -token or NOMAD_TOKEN.",
         .flags = {{"method", kText, "The auth method to use. Default: the cluster's default method."},
                   {"type", kText, "Require an auth method of this type: JWT or OIDC."},
                   {"login-token", kText, "The JWT to log in with, or \"-\" to read it from standard input."},
                   {"oidc-callback-addr", kText, "The local address that receives the OIDC redirect.",
                    "localhost:4649"},
                   kJson,
                   kTemplate},
         .run = login},
    };
}

}  // namespace drover::cli
