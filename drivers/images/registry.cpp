// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/registry.h"

#include "base/escape.h"
#include "base/json.h"
#include "base/strings.h"
#include "drivers/images/limits.h"
#include "drivers/images/manifest.h"
#include "http/service_error.h"

namespace drover::drivers::images {
namespace {

constexpr char kAccessDenied[] = "access denied; check the image name and the credentials in `auth`";

bool lacks_tls(const Error& error) {
    return error.message().find("does not speak TLS") != std::string::npos;
}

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
    const std::string& name = source_.image.registry;
    if (source_.blocked)
        return make_error(Code::PermissionDenied, "{} is blocked in the node's registries.conf",
                          source_.image.repository);
    auto tls = find_certificates(source_);
    if (!tls) return explain(Code::FailedPrecondition, "cannot read the node's certs.d", tls.error());
    client_.emplace(
        http::ClientOptions{.tls = std::move(*tls), .proxy = http::ProxyOptions::from_environment()});

    const auto ping = [&](const std::string& scheme) {
        origin_ = scheme + (name == "docker.io" ? "registry-1.docker.io" : name);
        return follow({.url = origin_ + "/v2/", .canceller = &transfer_.canceller()}, "");
    };
    auto pong = ping("https://");
    // Docker also accepts plain HTTP on loopback.
    if (!pong && (source_.insecure || (is_loopback_registry(name) && lacks_tls(pong.error()))))
        if (auto plain = ping("http://"); plain || lacks_tls(pong.error())) pong = std::move(plain);
    if (!pong) return connection_error(pong.error());

    const http::Response response = http::read_error_response(*pong->reply);
    if (response.status == 401 && !pong->external) return log_in(*pong->reply, "", failure);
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
        return reply.error().retry() == Retry::Yes ? Result<std::string>(reply.error()) : std::string();
    static_cast<void>(http::read_error_response(**reply));  // frees the connection for the next request
    return parse_digest((*reply)->header("docker-content-digest")).value_or("");
}

Result<std::string> Registry::get_manifest(const std::string& version, http::Headers& failure) {
    DROVER_TRY(const Reply reply,
               send(make_request("GET", "manifests/" + version, accept_manifests()), false, failure));
    auto text = reply->read_all(transfer_.read_deadline(), kDocumentBytesMax);
    if (!text && text.error().code() == Code::ResourceExhausted) return std::move(text).context("manifest");
    if (!text) return connection_error(text.error());
    transfer_.note_activity();
    if (!trim(*text).starts_with('{'))  // a proxy's maintenance page, for example
        return connection_error(make_error(
            Code::Unavailable,
            "the response is not a manifest: expected a JSON object, found other content of type {:?}",
            reply->header("content-type").substr(0, 100)));
    if (const auto expected = parse_digest(version))
        DROVER_CHECK(verify_digest(sha256_hex(*text), *expected).context("manifest"));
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
            .url = fmt::format("{}/v2/{}/{}", origin_, repository_path(), path),
            .headers = std::move(headers),
            .canceller = &transfer_.canceller()};
}

// Follows redirects here, because a challenge from another origin must not attract the credentials.
Result<Registry::Routed> Registry::follow(http::Request request, const std::string& authorization) const {
    DROVER_TRY(http::Url url, http::parse_url(request.url));
    const std::string home = url.origin();
    for (int redirects = 0; redirects <= http::kRedirectsMax; ++redirects) {
        const bool external = url.origin() != home;
        http::Request hop = request;
        hop.url = url.text();
        if (!external && !authorization.empty()) hop.headers.emplace_back("Authorization", authorization);
        DROVER_TRY(Reply reply, client_->begin(std::move(hop), transfer_.read_deadline()));
        const std::string_view location = reply->header("location");
        if (reply->status() / 100 != 3 || location.empty()) return Routed{std::move(reply), external};
        DROVER_TRY(url, http::resolve_url(url, location));
    }
    return make_error(Code::Unavailable, "more than {} redirects", http::kRedirectsMax);
}

Result<Registry::Reply> Registry::send(const http::Request& request, bool is_blob, http::Headers& failure) {
    for (bool logged_in = false;; logged_in = true) {
        const std::string sent = authorization();
        auto routed = follow(request, sent);
        if (!routed) return connection_error(routed.error());
        const int status = routed->reply->status();
        if (status == 200 || (is_blob && (status == 206 || status == 416))) return std::move(routed->reply);

        const http::Response response = http::read_error_response(*routed->reply);
        if (status == 401 && !routed->external && !logged_in) {  // the token may have expired
            DROVER_CHECK(log_in(*routed->reply, sent, failure));
            if (authorization() != sent || sent.starts_with("Bearer ")) continue;
        }
        failure = response.headers;
        const Error error = http::service_error({.headers = {{"Authorization", sent}}}, response);
        if (!is_blob || error.code() != Code::PermissionDenied) return status_error(status, error);
        // The manifest was served, so the credentials are right. The next attempt gets a new token and a new
        // storage URL.
        if (const std::lock_guard lock(mutex_); authorization_ == sent) authorization_.clear();
        return explain(Code::Unavailable,
                       routed->external ? "the registry's storage refused the download"
                                        : "the registry served the manifest, but refused the download",
                       error, Retry::Yes);
    }
}

std::string Registry::authorization() const {
    const std::lock_guard lock(mutex_);
    return authorization_;
}

// Replaces the authorization that was refused, unless another thread has done so.
Status Registry::log_in(const http::Exchange& refusal, const std::string& refused, http::Headers& failure) {
    const std::lock_guard lock(mutex_);
    if (authorization_ != refused && !authorization_.empty()) return {};
    const Challenge challenge = choose_challenge(refusal.headers());
    if (challenge.scheme == "bearer") {
        DROVER_TRY(const std::string token, fetch_token(challenge, failure));
        authorization_ = "Bearer " + token;
    } else if (challenge.scheme == "basic" && !credentials_.username.empty()) {
        authorization_ = basic_authorization(credentials_);
    }
    return {};
}

Result<std::string> Registry::fetch_token(Challenge challenge, http::Headers& failure) const {
    const std::string scope = fmt::format("repository:{}:pull", repository_path());
    std::string parameters = "scope=" + percent_encode(scope, "-._");
    const auto add = [&](std::string_view name, const std::string& value) {
        if (!value.empty()) parameters += fmt::format("&{}={}", name, percent_encode(value, "-._"));
    };
    add("service", challenge.parameters["service"]);
    http::Request request{.url = challenge.parameters["realm"],
                          .redirects_max = http::kRedirectsMax,
                          .canceller = &transfer_.canceller()};
    if (credentials_.identity_token.empty()) {
        if (challenge.parameters["scope"] != scope) add("scope", challenge.parameters["scope"]);
        add("account", credentials_.username);
        request.url += (request.url.find('?') == std::string::npos ? "?" : "&") + parameters;
        if (!credentials_.empty()) request.headers = {{"Authorization", basic_authorization(credentials_)}};
    } else {  // OAuth 2.0
        add("grant_type", "refresh_token");
        add("client_id", "drover");
        add("refresh_token", credentials_.identity_token);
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
                   cause);
}

Error Registry::connection_error(const Error& cause) const {
    const auto mentions = [&](std::string_view text) {
        return cause.message().find(text) != std::string::npos;
    };
    const auto permanent = [&](std::string_view summary) {
        return explain(Code::FailedPrecondition, summary, cause);
    };
    if (cause.code() == Code::Cancelled) return cause;
    // An unusable proxy must not keep a cached image from starting.
    if (cause.code() == Code::InvalidArgument && !cause.message().starts_with("proxy:"))
        return permanent("cannot send the request");
    if (cause.code() == Code::FailedPrecondition) {
        if (lacks_tls(cause))
            return permanent(
                "the registry has no TLS; to allow that, mark it insecure in "
                "/etc/containers/registries.conf");
        if (mentions("certificate required") || mentions("bad certificate") || mentions("unknown ca"))
            return permanent(
                "the registry needs a valid client certificate; add one to /etc/containers/certs.d");
        if (mentions("certificate"))
            return permanent(
                "the registry's certificate is not trusted; add its CA to /etc/containers/certs.d");
    }
    return explain(Code::Unavailable, "the registry is unavailable", cause, Retry::Yes);
}

}  // namespace drover::drivers::images
