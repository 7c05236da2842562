// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/providers.h"

#include "base/clock.h"

namespace drover::server {
namespace {

constexpr unsigned kProviderThreads = 4;
constexpr size_t kPostedMax = 256;
constexpr int64_t kProviderTimeoutNs = 5 * kSecond;
constexpr size_t kDocumentBytesMax = 1u << 20;
constexpr size_t kDocumentsMax = 64;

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

Status IdentityProviders::post(std::function<void()> work) {
    {
        std::lock_guard lock(mutex_);
        if (posted_ >= kPostedMax)
            return Error(Code::ResourceExhausted, "too many logins wait for their providers");
        ++posted_;
    }
    const bool taken = pool_->post([this, work = std::move(work)] {
        work();
        std::lock_guard lock(mutex_);
        --posted_;
    });
    return taken ? Status() : Error(Code::Cancelled, "the server is shutting down");
}

Result<http::Response> IdentityProviders::call(http::Request request, const std::string& ca) {
    http::ClientOptions options;
    options.tls.ca_pem = ca;
    request.canceller = &canceller_;
    const auto url = request.url;
    auto response =
        http::Client(std::move(options)).call(std::move(request), kProviderTimeoutNs, kDocumentBytesMax);
    if (response) return response;
    return make_error(Code::Aborted, "request to {} failed: {}", url, response.error().message());
}

void IdentityProviders::read(const std::string& url, const std::string& ca, int64_t age_ns, Done done) {
    const Key key(url, ca);
    std::string known;
    {
        std::lock_guard lock(mutex_);
        auto& document = documents_[key];
        const bool fresh = document.fetched != 0 && runtime_.mono_now() - document.fetched < age_ns;
        if (fresh) {
            known = document.text;
        } else {
            document.waiting.push_back(std::move(done));
            if (document.waiting.size() > 1) return;
        }
        evict_oldest();
    }
    if (!known.empty()) return done(std::move(known));
    if (auto posted = post([this, key] { fetch(key); }); !posted) {
        std::vector<Done> waiting;
        {
            std::lock_guard lock(mutex_);
            waiting.swap(documents_[key].waiting);
        }
        for (const auto& each : waiting) each(posted.error());
    }
}

void IdentityProviders::fetch(const Key& key) {
    http::Request request;
    request.url = key.first;
    request.headers = {{"Accept", "application/json"}};
    request.redirects_max = 3;
    auto response = call(std::move(request), key.second);
    Result<std::string> text = response ? Result<std::string>(std::move(response->body)) : response.error();
    if (response && (response->status != 200 || text->empty()))
        text = make_error(Code::Aborted, "{} returned status {}", key.first, response->status);
    std::vector<Done> waiting;
    {
        std::lock_guard lock(mutex_);
        auto& document = documents_[key];
        waiting.swap(document.waiting);
        if (text) document.text = *text, document.fetched = runtime_.mono_now();
    }
    for (const auto& done : waiting) done(text);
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
