// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/providers.h"

#include "base/clock.h"
#include "base/contain.h"
#include "base/json.h"
#include "base/log.h"
#include "http/retry.h"
#include "http/service_error.h"
#include "http/url.h"
#include "server-lite/runtime/shutdown_error.h"

namespace drover::server {
namespace {

constexpr unsigned kProviderThreads = 4;
constexpr size_t kPostedMax = 256;
constexpr int64_t kProviderTimeoutNs = 5 * kSecond;   // for one attempt
constexpr int64_t kProviderDeadlineNs = 8 * kSecond;  // less than the timeout of a call from another region
constexpr int kProviderAttemptsMax = 5;
constexpr int64_t kProviderFirstDelayNs = 100 * kMillisecond;
// Minimum intervals between a failed fetch and the next, without and with a usable copy of the document.
constexpr int64_t kRefetchNs = kSecond, kRefetchDuringOutageNs = 30 * kSecond;
constexpr size_t kDocumentBytesMax = 1u << 20;
constexpr size_t kDocumentsMax = 64;

// Removes the user and password from a URL, since unauthenticated callers see the errors.
std::string public_url(const std::string& url) {
    const auto parsed = http::parse_url(url);
    return parsed ? parsed->text() : "the provider";
}

}  // namespace

IdentityProviders::IdentityProviders(Runtime& runtime)
    : runtime_(runtime), pool_(runtime.pool(kProviderThreads)) {}

IdentityProviders::~IdentityProviders() {
    stop();
}

void IdentityProviders::stop() {
    canceller_.cancel();
    pool_->stop();
}

Status IdentityProviders::post(std::function<void(int64_t deadline)> work) {
    {
        std::lock_guard lock(mutex_);
        if (posted_ >= kPostedMax)
            return Error(Code::ResourceExhausted, "too many logins are waiting for an identity provider");
        ++posted_;
    }
    const int64_t deadline = runtime_.mono_now() + kProviderDeadlineNs;
    const bool taken = pool_->post([this, deadline, work = std::move(work)] {
        static_cast<void>(contain("a login", [&] { work(deadline); }));
        std::lock_guard lock(mutex_);
        --posted_;
    });
    return taken ? Status() : shutdown_error();
}

bool IdentityProviders::has_backlog() {
    const std::lock_guard lock(mutex_);
    return posted_ > kProviderThreads;
}

Result<http::Response> IdentityProviders::call(const std::function<Result<http::Request>()>& make_request,
                                               const std::string& ca, int64_t deadline) {
    const http::Client client({.tls = {.ca_pem = ca}, .proxy = http::ProxyOptions::from_environment()});
    std::string earlier;  // explains the rejection of a code that a failed attempt has used up
    http::Retrier retrier(
        {.attempts_max = kProviderAttemptsMax,
         .first_delay_ns = kProviderFirstDelayNs,
         .deadline = deadline,
         .on_retry = [&](const Error& cause, int64_t) { earlier = " (after: " + cause.message() + ")"; }},
        &canceller_);
    for (;;) {
        DROVER_TRY(auto request, make_request());
        request.headers.emplace_back("Accept", "application/json");
        request.redirects_max = http::kRedirectsMax;
        request.canceller = &canceller_;
        const auto failed = [&](Code code, const std::string& why) {
            return make_error(code, "request to {} failed: {}", public_url(request.url), why);
        };
        const int64_t timeout = std::min(kProviderTimeoutNs, deadline - runtime_.mono_now());
        if (timeout <= 0) return failed(Code::Aborted, "the login timed out" + earlier);
        auto response = client.call(request, timeout, kDocumentBytesMax);
        if (response && response->status == 200) return response;
        const Error error = response ? http::service_error(request, *response) : response.error();
        if (response && response->status / 100 == 4 && error.retry() == Retry::No)
            return failed(Code::Unauthenticated, error.message() + earlier);
        if (has_backlog()) return failed(Code::Aborted, error.message());
        if (const auto waited = retrier.wait(error, response ? response->headers : http::Headers()); !waited)
            return failed(Code::Aborted, waited.error().message());
    }
}

// Returns the result of a read that needs no request, or nullopt. The caller must hold `mutex_`.
std::optional<Result<std::string>> IdentityProviders::cached(const Document& document, MaxAge max_age) const {
    const int64_t now = runtime_.mono_now();
    const auto younger = [&](int64_t age_ns) {
        return !document.text.empty() && now - document.fetched < age_ns;
    };
    if (younger(max_age.fresh_ns)) return Result<std::string>(document.text);
    if (!document.failure) return std::nullopt;
    if (!document.rejected && younger(max_age.outage_ns) && now - document.failed < kRefetchDuringOutageNs)
        return Result<std::string>(document.text);
    if (now - document.failed < kRefetchNs) return Result<std::string>(*document.failure);
    return std::nullopt;
}

void IdentityProviders::read(const std::string& url, const std::string& ca, MaxAge max_age, Done done) {
    const Key key(url, ca);
    std::unique_lock lock(mutex_);
    auto& document = documents_[key];
    if (auto known = cached(document, max_age)) {
        lock.unlock();
        return done(std::move(*known));
    }
    document.waiting.emplace_back(max_age, std::move(done));
    if (document.waiting.size() > 1) return;
    evict_oldest();
    lock.unlock();
    const auto posted = post([this, key](int64_t deadline) { finish_fetch(key, fetch(key, deadline)); });
    if (!posted) finish_fetch(key, posted.error());
}

Result<std::string> IdentityProviders::fetch(const Key& key, int64_t deadline) {
    DROVER_TRY(auto response, call([&] { return http::Request{.url = key.first}; }, key.second, deadline));
    if (try_parse_json(response.body).is_object()) return std::move(response.body);
    // A maintenance page must not replace the cached document.
    return make_error(Code::Aborted, "{}: the response is not a JSON object", public_url(key.first));
}

void IdentityProviders::finish_fetch(const Key& key, const Result<std::string>& text) {
    std::vector<std::pair<Done, Result<std::string>>> replies;
    bool uses_old_copy = false;
    {
        const std::lock_guard lock(mutex_);
        auto& document = documents_[key];
        if (text) {
            document.text = *text;
            document.fetched = runtime_.mono_now();
            document.failure.reset();
        } else {
            document.rejected = text.error().code() == Code::Unauthenticated;
            document.failure =
                document.rejected ? Error(Code::Aborted, text.error().message()) : text.error();
            document.failed = runtime_.mono_now();
        }
        for (auto& [max_age, done] : std::exchange(document.waiting, {})) {
            replies.emplace_back(std::move(done), text ? text : cached(document, max_age).value_or(text));
            uses_old_copy = uses_old_copy || (!text && replies.back().second);
        }
    }
    if (uses_old_copy)
        log::warn("server.login", "the identity provider is unavailable; logins use cached data",
                  {{"error", text.error().message()}});
    for (auto& [done, result] : replies) done(std::move(result));
}

// Evicts the oldest documents while the cache is over its limit. The caller must hold `mutex_`.
void IdentityProviders::evict_oldest() {
    while (documents_.size() > kDocumentsMax) {
        auto oldest = documents_.end();
        for (auto it = documents_.begin(); it != documents_.end(); ++it)
            if (it->second.waiting.empty() &&
                (oldest == documents_.end() || it->second.fetched < oldest->second.fetched))
                oldest = it;
        if (oldest == documents_.end()) return;
        documents_.erase(oldest);
    }
}

}  // namespace drover::server
