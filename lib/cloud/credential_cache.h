// SPDX-License-Identifier: Apache-2.0
// Reuses credentials, so that many downloads do not exceed the rate limits of metadata and token services.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "cloud/credentials.h"

namespace drover::cloud {

// Thread-safe. Concurrent misses each fetch, so that no caller waits for a request that it cannot cancel.
class CredentialCache {
 public:
    // Returns the entry for `key`, or calls `fetch` if it is five minutes old or about to expire.
    Result<Credentials> get(const std::string& key, int64_t now_ns,
                            const std::function<Result<Credentials>()>& fetch);

 private:
    struct Entry {
        Credentials credentials;
        int64_t refresh_ns = 0;
    };
    std::mutex mutex_;
    std::map<std::string, Entry> entries_;
};

}  // namespace drover::cloud
