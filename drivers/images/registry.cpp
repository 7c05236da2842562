// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/registry.h"

#include <set>

#include "base/escape.h"
#include "base/json.h"
#include "base/strings.h"
#include "drivers/images/limits.h"
#include "drivers/images/manifest.h"
#include "http/gzip_decoder.h"
#include "http/service_error.h"

namespace drover::drivers::images {
namespace {

constexpr char kAccessDenied[] = "access denied; check the image name and the credentials in `auth`";

std::string basic_authorization(const Credentials& credentials) {
    return "Basic " + base64_encode(credentials.username + ":" + credentials.password);
}

http::Headers accept_manifests() {
    return {{"Accept", join({kManifestTypes.begin(), kManifestTypes.end()}, ", ")}};
}

// Prefers Bearer to Basic. The scheme is empty if neither is offered.
Challenge choose_challenge(const http::Headers& headers) {
    Challenge chosen;
    for (const auto& [name, value] : headers) {
        if (to_lower(name) != "www-authenticate") continue;
        for (const Challenge& challenge : parse_challenges(value)) {
            if (challenge.scheme == "bearer") return challenge;
            if (challenge.scheme == "basic") chosen = challenge;
        }
    }
    return chosen;
}

}  // namespace

Status Registry::connect(http::Headers& failure) {
    const std::lock_guard lock(connect_mutex_);
    if (!connected_) DROVER_CHECK(ping(failure));
    connected_ = true;
    return {};
}

Status Registry::ping(http::Headers& failure) {
    const std::string& name = source_.image.registry;
    if (source_.blocked)
        return make_error(Code::PermissionDenied, "{} is blocked in the node's registries.conf",
                          source_.image.repository);
    auto tls = find_certificates(source_);
    if (!tls) return explain(Code::FailedPrecondition, "cannot read the node's certs.d", tls.error());
    tls->allow_truncation = true;  // digests and the JSON parser detect it
    client_.emplace(
        http::ClientOptions{.tls = std::move(*tls), .proxy = http::ProxyOptions::from_environment()});

    const auto ask = [&](const std::string& scheme) -> Result<Routed> {
        DROVER_TRY(home_,
                   http::parse_url(scheme + (name == "docker.io" ? "registry-1.docker.io" : name) + "/v2/"));
        return follow({.url = home_.text(), .canceller = &transfer_.canceller()}, transfer_.read_deadline());
    };
    auto pong = ask("https://");
    const bool lacks_tls = !pong && http::cause_of(pong.error()) == http::Cause::NoTls;
    // Docker also accepts plain HTTP on loopback.
    if (!pong && (source_.insecure || (is_loopback_registry(name) && lacks_tls)))
        if (auto plain = ask("http://"); plain || lacks_tls) pong = std::move(plain);
    if (!pong) return connection_error(pong.error());

    const http::Response response = http::read_error_response(*pong->reply);
    if (response.status == 401 && !is_external(pong->url)) {
        Challenge challenge = choose_challenge(response.headers);
        challenge.parameters.erase("scope");  // a placeholder, since the request names no repository
        return log_in(*pong, std::move(challenge), failure);
    }
    const Error error = http::service_error({}, response);
    if (error.retry() == Retry::No) return {};  // some registries do not implement this request
    failure = response.headers;
    return status_error(response.status, error);
}

Result<std::string> Registry::head_manifest(http::Headers& failure) {
    const auto reply = send(make_request("HEAD", "manifests/" + source_.image.version(), accept_manifests()),
                            false, failure);
    // A refusal has no body with the reason, and not every registry implements HEAD.
    if (!reply)
        return reply.error().code() == Code::Unavailable ? Result<std::string>(reply.error()) : std::string();
    static_cast<void>(http::read_error_response(**reply));  // frees the connection for the next request
    return parse_digest((*reply)->header("docker-content-digest")).value_or("");
}

Result<std::string> Registry::get_manifest(const std::string& version, http::Headers& failure) {
    DROVER_TRY(const Reply reply,
               send(make_request("GET", "manifests/" + version, accept_manifests()), false, failure));
    auto text = reply->read_all(transfer_.read_deadline(), kDocumentBytesMax);
    if (text && http::is_gzip_encoded(reply->headers()) && text->starts_with("\x1f\x8b"))
        text = http::gunzip(*text, kDocumentBytesMax);
    if (!text && text.error().code() == Code::ResourceExhausted) return std::move(text).context("manifest");
    if (!text) return connection_error(text.error());
    transfer_.note_activity();
    if (!trim(*text).starts_with('{'))  // a proxy's maintenance page, for example
        return connection_error(make_error(
            Code::Unavailable,
            "the response is not a manifest: expected a JSON object, found other content of type {:?}",
            reply->header("content-type").substr(0, 100)));
    if (const auto expected = parse_digest(version))
        if (const Status same = verify_digest(sha256_hex(*text), *expected); !same)
            return explain(Code::Unavailable, "the manifest is damaged", same.error(), Retry::Yes);
    return text;
}

Result<Registry::Reply> Registry::get_blob(const std::string& digest, uint64_t offset,
                                           http::Headers& failure) {
    http::Headers headers;
    if (offset > 0) headers.emplace_back("Range", fmt::format("bytes={}-", offset));
    return send(make_request("GET", "blobs/sha256:" + digest, std::move(headers)), true, failure);
}

std::string Registry::repository_path() const {
    return source_.image.repository.substr(source_.image.registry.size() + 1);
}

http::Request Registry::make_request(std::string method, const std::string& path,
                                     http::Headers headers) const {
    return {.method = std::move(method),
            .url = fmt::format("{}{}/{}", home_.text(), repository_path(), path),
            .headers = std::move(headers),
            .canceller = &transfer_.canceller()};
}

// Follows redirects here, because each origin has its own authorization.
Result<Registry::Routed> Registry::follow(const http::Request& request, int64_t deadline) {
    DROVER_TRY(http::Url url, http::parse_url(request.url));
    for (int redirects = 0; redirects <= http::kRedirectsMax; ++redirects) {
        http::Request hop = request;
        hop.url = url.text();
        hop.headers.emplace_back("Accept-Encoding", "identity");
        std::string sent = authorization(url);
        if (!sent.empty()) hop.headers.emplace_back("Authorization", sent);
        DROVER_TRY(Reply reply, client_->begin(std::move(hop), deadline));
        const std::string_view location = reply->header("location");
        if (reply->status() / 100 != 3 || location.empty())
            return Routed{std::move(reply), std::move(url), std::move(sent)};
        DROVER_TRY(url, http::resolve_url(url, location));
    }
    return make_error(Code::Unavailable, "more than {} redirects", http::kRedirectsMax);
}

Result<Registry::Reply> Registry::send(http::Request request, bool is_blob, http::Headers& failure) {
    for (std::set<std::string> logins;;) {
        auto routed = follow(request, is_blob ? transfer_.first_byte_deadline() : transfer_.read_deadline());
        if (!routed) return connection_error(routed.error());
        const int status = routed->reply->status();
        if (status == 200 || (is_blob && status == 206)) return std::move(routed->reply);

        const std::string& sent = routed->authorization;
        const http::Response response = http::read_error_response(*routed->reply);
        if (status == 401 && std::ssize(logins) < http::kRedirectsMax &&
            logins.insert(routed->url.origin()).second) {
            const Status login = log_in(*routed, choose_challenge(response.headers), failure);
            if (!login)
                return is_blob && is_external(routed->url) ? blob_error(*routed, login.error())
                                                           : login.error();
            if (authorization(routed->url) != sent || sent.starts_with("Bearer ")) continue;
        }
        if ((status == 416 || status == 501) &&
            std::erase_if(request.headers, [](const auto& header) { return header.first == "Range"; }) > 0)
            continue;
        failure = response.headers;
        const Error error = http::service_error({.headers = {{"Authorization", sent}}}, response);
        return is_blob && error.retry() == Retry::No ? blob_error(*routed, error)
                                                     : status_error(status, error);
    }
}

// The manifest was served, so the name and the credentials are right. The next attempt gets a new token and a
// new storage URL.
Error Registry::blob_error(const Routed& routed, const Error& cause) {
    if (cause.code() == Code::NotFound)
        return explain(Code::NotFound, "the manifest lists this blob, but the registry does not have it",
                       cause, Retry::Yes);
    const std::lock_guard lock(login_mutex_);
    authorizations_.clear();
    return explain(Code::Unavailable,
                   is_external(routed.url) ? "the registry's storage refused the download"
                                           : "the registry served the manifest, but refused the download",
                   cause, Retry::Yes);
}

std::string Registry::authorization(const http::Url& url) {
    const std::lock_guard lock(login_mutex_);
    const auto found = authorizations_.find(url.origin());
    return found == authorizations_.end() ? "" : found->second;
}

// Replaces the authorization that was refused, unless another thread has done so.
Status Registry::log_in(const Routed& refusal, Challenge challenge, http::Headers& failure) {
    const std::lock_guard lock(login_mutex_);
    std::string& current = authorizations_[refusal.url.origin()];
    if (challenge.scheme.empty() || (current != refusal.authorization && !current.empty())) return {};
    // Another origin gets the credentials for its own host, and only over TLS.
    const Credentials credentials = !is_external(refusal.url) ? find_credentials_(source_.image.repository)
                                    : refusal.url.tls         ? find_credentials_(refusal.url.authority())
                                                              : Credentials();
    if (challenge.scheme == "basic") {
        if (!credentials.username.empty()) current = basic_authorization(credentials);
        return {};
    }
    DROVER_TRY(const std::string token, fetch_token(std::move(challenge), credentials, failure));
    current = "Bearer " + token;
    return {};
}

Result<std::string> Registry::fetch_token(Challenge challenge, const Credentials& credentials,
                                          http::Headers& failure) const {
    if (credentials.username.empty() && credentials.identity_token.empty() && !credentials.empty())
        return credentials.registry_token;
    const std::string scope = fmt::format("repository:{}:pull", repository_path());
    std::string parameters = "scope=" + percent_encode(scope, "-._");
    const auto add = [&](std::string_view name, const std::string& value) {
        if (!value.empty()) parameters += fmt::format("&{}={}", name, percent_encode(value, "-._"));
    };
    // A registry that rewrites the repository's name says so in its challenge.
    if (challenge.parameters["scope"] != scope) add("scope", challenge.parameters["scope"]);
    add("service", challenge.parameters["service"]);
    http::Request request{.url = challenge.parameters["realm"],
                          .redirects_max = http::kRedirectsMax,
                          .canceller = &transfer_.canceller()};
    if (credentials.identity_token.empty()) {
        add("account", credentials.username);
        request.url += (request.url.find('?') == std::string::npos ? "?" : "&") + parameters;
        if (!credentials.empty()) request.headers = {{"Authorization", basic_authorization(credentials)}};
    } else {  // OAuth 2.0
        add("grant_type", "refresh_token");
        add("client_id", "drover");
        add("refresh_token", credentials.identity_token);
        request.method = "POST";
        request.headers = {{"Content-Type", "application/x-www-form-urlencoded"}};
        request.body = parameters;
    }
    auto response = client_->call(request, transfer_.read_deadline() - mono_now(), kDocumentBytesMax);
    if (!response) return connection_error(std::move(response).error().context("token service"));
    if (response->status != 200) {
        failure = response->headers;
        const Error error = http::service_error(request, *response).context("token service");
        if (error.retry() == Retry::Yes) return status_error(response->status, error);
        return explain(Code::Unauthenticated, kAccessDenied, error);
    }
    const auto body = try_parse_json(response->body);
    for (const char* key : {"token", "access_token"})
        if (std::string token = text_at(body, key); !token.empty()) return token;
    return connection_error(Error(Code::Unavailable, "the token service sent no token"));
}

Error Registry::explain(Code code, std::string_view summary, const Error& cause, Retry retry) const {
    return {code, fmt::format("{} ({}: {})", summary, source_.image.registry, cause.message()), retry};
}

Error Registry::status_error(int status, const Error& cause) const {
    if (status == 429)
        return explain(Code::Unavailable, "the registry is limiting requests; log in to it or use a mirror",
                       cause, Retry::Yes);
    if (cause.retry() == Retry::Yes)
        return explain(Code::Unavailable, "the registry is unavailable", cause, Retry::Yes);
    if (cause.code() == Code::PermissionDenied) return explain(Code::Unauthenticated, kAccessDenied, cause);
    if (cause.code() == Code::NotFound)
        return explain(Code::NotFound, "image not found; check its name and tag", cause);
    return explain(Code::FailedPrecondition, "unexpected response; check that the name is that of a registry",
                   cause, Retry::Yes);
}

Error Registry::connection_error(const Error& cause) const {
    const auto advise = [&](std::string_view summary) {
        return explain(Code::FailedPrecondition, summary, cause, Retry::Yes);
    };
    if (cause.code() == Code::Cancelled) return cause;
    switch (http::cause_of(cause)) {
        case http::Cause::ProxyUnusable:  // Unavailable lets a cached image start
            return explain(Code::Unavailable,
                           "the proxy does not reach the registry; check https_proxy and no_proxy", cause,
                           Retry::Yes);
        case http::Cause::NoTls:
            return advise(
                "the registry has no TLS; to allow that, mark it insecure in "
                "/etc/containers/registries.conf");
        case http::Cause::ClientCertificate:
            return advise(
                "the registry needs a valid client certificate; add one to /etc/containers/certs.d");
        case http::Cause::ExpiredCertificate:
            return advise("the registry's certificate has expired; renew it, or check this node's clock");
        case http::Cause::WrongName:
        case http::Cause::UntrustedCertificate:
            return advise("the registry's certificate is not trusted; add its CA to /etc/containers/certs.d");
        default:
            break;
    }
    if (cause.code() == Code::InvalidArgument)
        return explain(Code::FailedPrecondition, "cannot send the request", cause);
    return explain(Code::Unavailable, "the registry is unavailable", cause, Retry::Yes);
}

}  // namespace drover::drivers::images
