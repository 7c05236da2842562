// SPDX-License-Identifier: Apache-2.0
// OAuth 2.0 access tokens for Google Cloud and Azure.
#include <algorithm>

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "cloud/credentials.h"
#include "cloud/limits.h"
#include "cloud/metadata.h"
#include "jwt/token.h"

namespace drover::cloud {
namespace {

constexpr const char* kGoogleTokenUrl = "https://oauth2.googleapis.com/token";
constexpr int64_t kTokenSecondsMax = 3600;

Result<Credentials> read_access_token(const Result<std::string>& body) {
    if (!body) return body.error();
    DROVER_TRY(const Document response, parse_json(*body));
    const std::string& token = response["access_token"].text;
    if (token.empty()) return make_error(Code::DataLoss, "the response has no access_token");
    const auto seconds =
        std::clamp<int64_t>(parse_int(response["expires_in"].text).value_or(0), 0, kTokenSecondsMax);
    return Credentials{.token = token, .expires_ns = unix_now() + seconds * kSecond};
}

Result<Credentials> request_token(const Session& session, const std::string& url, Parameters grant) {
    auto body = session.call(form_request(url, std::move(grant)));
    // A configured source that fails must not look like an absent one.
    if (!body && body.error().code() == Code::NotFound)
        body = Error(Code::FailedPrecondition, body.error().message());
    return read_access_token(body).context("request a token");
}

Result<Parameters> google_grant(const Document& key, const std::string& scope) {
    const std::string& type = key["type"].text;
    if (type == "authorized_user")
        return Parameters{{"grant_type", "refresh_token"},
                          {"client_id", key["client_id"].text},
                          {"client_secret", key["client_secret"].text},
                          {"refresh_token", key["refresh_token"].text}};
    if (type != "service_account")
        return make_error(Code::InvalidArgument,
                          "type is \"{}\", expected \"service_account\" or \"authorized_user\"",
                          visible(type));
    DROVER_TRY(const auto signer, jwt::SigningKey::from_pem(key["private_key"].text).context("private_key"));
    const int64_t now = unix_now() / kSecond;
    const jwt::Claims claims{{"iss", key["client_email"].text},
                             {"scope", "https://www.googleapis.com/auth/" + scope},
                             {"aud", kGoogleTokenUrl},
                             {"iat", now},
                             {"exp", now + kTokenSecondsMax}};
    DROVER_TRY(const std::string assertion, jwt::sign(signer, claims));
    return Parameters{{"grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"},
                      {"assertion", assertion}};
}

Result<Credentials> from_google_file(const Session& session, const std::string& scope,
                                     const std::string& file) {
    const auto json = read_file(file, kCredentialsBytesMax);
    if (!json) return Error(Code::FailedPrecondition, json.error().message());
    return google_credentials_from_key(session, scope, *json).context(file);
}

}  // namespace

Result<Credentials> google_credentials_from_key(const Session& session, const std::string& scope,
                                                const std::string& json) {
    if (json.size() > kCredentialsBytesMax)
        return make_error(Code::InvalidArgument, "the key has more than {} bytes", kCredentialsBytesMax);
    DROVER_TRY(const Document key, parse_json(json));
    DROVER_TRY(Parameters grant, google_grant(key, scope));
    const std::string url = session.environment().url({"CLOUDSDK_AUTH_TOKEN_HOST"}, kGoogleTokenUrl);
    return request_token(session, url, std::move(grant));
}

Result<Credentials> google_credentials(const Session& session, const std::string& scope,
                                       const std::string& file) {
    const Environment& environment = session.environment();
    if (!file.empty()) return from_google_file(session, scope, file);
    if (const auto token = environment.get({"GOOGLE_OAUTH_ACCESS_TOKEN"}); !token.empty())
        return Credentials{.token = token};
    if (const auto named = environment.get({"GOOGLE_APPLICATION_CREDENTIALS"}); !named.empty())
        return from_google_file(session, scope, named);
    const auto login = environment.get({"HOME"}) + "/.config/gcloud/application_default_credentials.json";
    if (path_exists(login)) return from_google_file(session, scope, login);
    const auto token = google_metadata(session, "instance/service-accounts/default/token");
    if (token || token.error().code() != Code::NotFound)
        return read_access_token(token).context("instance service account");
    return read_access_token(token).context(
        "no Google credentials (set GOOGLE_APPLICATION_CREDENTIALS or attach a service account)");
}

Result<Credentials> azure_credentials(const Session& session, const AzureIdentity& identity,
                                      const std::string& resource) {
    if (identity.client_secret.empty() && identity.federated_token_file.empty()) {
        if (!session.environment().get({"AZURE_CLIENT_CERTIFICATE_PATH"}).empty())
            return make_error(Code::FailedPrecondition,
                              "AZURE_CLIENT_CERTIFICATE_PATH is not supported: use a client secret or a "
                              "workload identity, or unset it to use the managed identity");
        const std::string query = encode_parameters(
            {{"api-version", "2018-02-01"}, {"resource", resource + "/"}, {"client_id", identity.client_id}});
        const auto token = azure_metadata(session, "identity/oauth2/token?" + query);
        return read_access_token(token).context(
            token || token.error().retry() == Retry::Yes
                ? "managed identity"
                : "no Azure credentials (set a client secret or assign a managed identity)");
    }
    if (identity.tenant_id.empty() || identity.client_id.empty())
        return make_error(Code::InvalidArgument, "{} needs tenant_id and client_id",
                          identity.client_secret.empty() ? "AZURE_FEDERATED_TOKEN_FILE" : "a client secret");
    const auto url =
        fmt::format("{}/{}/oauth2/v2.0/token", identity.authority, http::escape_segment(identity.tenant_id));
    Parameters grant{{"grant_type", "client_credentials"},
                     {"client_id", identity.client_id},
                     {"client_secret", identity.client_secret},
                     {"scope", resource + "/.default"}};
    if (identity.client_secret.empty()) {
        DROVER_TRY(const std::string token,
                   read_token_file(identity.federated_token_file).context("AZURE_FEDERATED_TOKEN_FILE"));
        grant.emplace_back("client_assertion", token);
        grant.emplace_back("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
    }
    return request_token(session, url, std::move(grant));
}

}  // namespace drover::cloud
