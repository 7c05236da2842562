// SPDX-License-Identifier: Apache-2.0
// Providers: how this server talks to those who say of people and machines who they are. That may take long,
// so it has threads of its own; what they publish (keys, addresses) is remembered, and fetched once for all
// who wait for it. Thread-safe.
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
    void stop();  // what is under way ends with an error

    // A document that was fetched less than `age_ns` ago, or now. `ca` is PEM: whom to trust, empty: the
    // system's authorities. `done` is called at once, or by a thread of post(). Aborted: it cannot be had.
    using Done = std::function<void(Result<std::string>)>;
    void read(const std::string& url, const std::string& ca, int64_t age_ns, Done done);

    // Runs `work`, which may call(). ResourceExhausted when too many wait.
    Status post(std::function<void()> work);
    // Waits for the answer. Aborted: there is none; what a status means is the caller's business.
    Result<http::Response> call(http::Request request, const std::string& ca);

 private:
    struct Document {
        std::string text;
        int64_t fetched = 0;  // of mono_now; 0: never
        std::vector<Done> waiting;
    };
    using Key = std::pair<std::string, std::string>;  // url, ca
    void fetch(const Key& key);
    void forget_some();

    Runtime& runtime_;
    const std::unique_ptr<WorkPool> pool_;
    http::Canceller canceller_;
    std::mutex mutex_;
    size_t posted_ = 0;
    std::map<Key, Document> documents_;
};

}  // namespace drover::server
