// SPDX-License-Identifier: Apache-2.0
// Makes HTTP requests to identity providers, on dedicated threads because they can be slow. Key sets and
// discovery documents are cached, and concurrent readers share one fetch. Thread-safe.
#pragma once
#include <functional>
#include <map>
#include <mutex>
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

    // read() fetches a document, unless the cached copy is younger than `age_ns`. `ca` is PEM; if empty, the
    // system's CAs are trusted. `done` runs inline or on a pool thread, and gets Aborted if the fetch fails.
    using Done = std::function<void(Result<std::string>)>;
    void read(const std::string& url, const std::string& ca, int64_t age_ns, Done done);

    // Runs `work` on the pool, where it may use call(). Fails with ResourceExhausted if the queue is full.
    Status post(std::function<void()> work);
    // Blocks for the response, and fails with Aborted if there is none. The caller checks the HTTP status.
    Result<http::Response> call(http::Request request, const std::string& ca);

 private:
    struct Document {
        std::string text;
        int64_t fetched = 0;  // monotonic time of the last fetch, or 0
        std::vector<Done> waiting;
    };
    using Key = std::pair<std::string, std::string>;  // url, ca
    void fetch(const Key& key);
    void evict_oldest();

    Runtime& runtime_;
    const std::unique_ptr<WorkPool> pool_;
    http::Canceller canceller_;
    std::mutex mutex_;
    size_t posted_ = 0;
    std::map<Key, Document> documents_;
};

}  // namespace drover::server
