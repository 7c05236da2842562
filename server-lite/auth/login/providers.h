// SPDX-License-Identifier: Apache-2.0
// Makes HTTP requests to identity providers, on dedicated threads because they can be slow. Key sets and
// discovery documents are cached, and concurrent readers share one fetch. Thread-safe.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "http/client.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {

class IdentityProviders {
 public:
    explicit IdentityProviders(Runtime& runtime);
    ~IdentityProviders();
    void stop();  // fails the requests in flight

    struct MaxAge {
        int64_t fresh_ns = 0;   // a younger copy is used without a request
        int64_t outage_ns = 0;  // a younger copy is used while the provider is unavailable
    };
    // read() fetches a JSON object, unless a cached copy will do. `ca` is PEM; if empty, the system's CAs are
    // trusted. `done` runs inline or on a pool thread, and gets Aborted if the fetch fails.
    using Done = std::function<void(Result<std::string>)>;
    void read(const std::string& url, const std::string& ca, MaxAge max_age, Done done);

    // Runs `work` on the pool, where it may use call() until `deadline`. Time in the queue counts towards the
    // deadline. Fails with ResourceExhausted if the queue is full.
    Status post(std::function<void(int64_t deadline)> work);
    // Blocks for a response with status 200. Fails with Unauthenticated if the provider rejects the request,
    // and otherwise with Aborted. Each attempt calls `make_request`, whose errors are returned unchanged.
    // Anyone can start a login, so transient failures are retried only while no other work waits for a
    // thread.
    Result<http::Response> call(const std::function<Result<http::Request>()>& make_request,
                                const std::string& ca, int64_t deadline);

 private:
    struct Document {
        std::string text;
        int64_t fetched = 0;           // monotonic time of the last successful fetch
        std::optional<Error> failure;  // of the last fetch
        int64_t failed = 0;            // monotonic time of `failure`
        bool rejected = false;         // `failure` is a status such as 404, not an outage
        std::vector<std::pair<MaxAge, Done>> waiting;
    };
    using Key = std::pair<std::string, std::string>;  // url, ca
    bool has_backlog();
    std::optional<Result<std::string>> cached(const Document& document, MaxAge max_age) const;
    Result<std::string> fetch(const Key& key, int64_t deadline);
    void finish_fetch(const Key& key, const Result<std::string>& text);
    void evict_oldest();

    Runtime& runtime_;
    const std::unique_ptr<WorkPool> pool_;
    http::Canceller canceller_;
    std::mutex mutex_;
    size_t posted_ = 0;
    std::map<Key, Document> documents_;
};

}  // namespace drover::server
