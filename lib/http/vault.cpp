// SPDX-License-Identifier: Apache-2.0
#include "http/vault.h"

#include <algorithm>

#include "http/retry.h"
#include "http/service_error.h"
#include "http/url.h"

namespace drover::http {
namespace {

constexpr int kStandbyRedirectsMax = 3;
constexpr int kVaultAttemptsMax = 5;
constexpr int64_t kVaultAttemptNs = 10 * kSecond;
constexpr int64_t kVaultCallNs = 30 * kSecond;  // for all attempts
constexpr int kVaultLagging = 412;              // the server has not replicated the token or key yet

}  // namespace

Result<std::string> redirect_origin(const std::string& origin, const Response& response, int followed) {
    if (followed >= kStandbyRedirectsMax)  // standbys can point to each other during an election
        return Error(Code::Unavailable, fmt::format("no active server after {} redirects", followed),
                     Retry::Yes);
    DROVER_TRY(const auto from, parse_url(origin));
    const auto to = resolve_url(from, response.header("Location"));
    if (!to)
        return make_error(Code::Unavailable, "invalid redirect from {}: {}", origin, to.error().message());
    if (from.tls && !to->tls)
        return make_error(
            Code::FailedPrecondition,
            "{} redirects to {}, which would expose the token; advertise an https address there", origin,
            to->origin());
    return to->origin();
}

ProxyOptions vault_proxy(const std::function<std::string(const char* name)>& variable) {
    for (const char* name : {"VAULT_PROXY_ADDR", "VAULT_HTTP_PROXY"})
        if (const auto address = variable(name); !address.empty()) return {address, address, ""};
    return ProxyOptions::from_environment();
}

Result<Response> call_active_server(ClientOptions options, std::string base_url, const std::string& path,
                                    Request request, int64_t timeout_ns) {
    const int64_t deadline = mono_now() + timeout_ns;
    for (int redirects = 0;; ++redirects) {
        request.url = base_url + path;
        DROVER_TRY(auto response, Client(options).call(request, deadline - mono_now()));
        if (!is_standby_redirect(response)) return response;
        DROVER_TRY(base_url, redirect_origin(base_url, response, redirects));
        options.unix_socket.clear();  // the socket leads only to the standby
    }
}

Result<Response> call_vault(const ClientOptions& options, const std::string& base_url,
                            const std::string& path, Request request) {
    request.headers.emplace_back("X-Vault-Request", "true");  // a Vault proxy may require it
    const int64_t deadline = mono_now() + kVaultCallNs;
    // Each attempt starts at `base_url`, because another server may have become active.
    for (Retrier retrier({.attempts_max = kVaultAttemptsMax, .deadline = deadline}, request.canceller);;) {
        auto response = call_active_server(options, base_url, path, request,
                                           std::min(kVaultAttemptNs, deadline - mono_now()));
        if (!response) {
            DROVER_CHECK(retrier.wait(std::move(response).error()));
            continue;
        }
        if (response->status < 400) return response;
        Error error = service_error(request, *response);
        if (error.retry() == Retry::No && response->status != kVaultLagging) return response;
        DROVER_CHECK(retrier.wait(std::move(error).with_retry(Retry::Yes), response->headers));
    }
}

}  // namespace drover::http
