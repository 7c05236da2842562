// SPDX-License-Identifier: Apache-2.0
#include "cloud/credential_cache.h"

#include <algorithm>

#include "base/clock.h"

namespace drover::cloud {

Result<Credentials> CredentialCache::get(const std::string& key, int64_t now_ns,
                                         const std::function<Result<Credentials>()>& fetch) {
    constexpr int64_t kAgeMaxNs = 5 * kMinute;  // bounds the delay after a file is rotated
    constexpr int64_t kExpiryMarginNs = 2 * kMinute;
    constexpr size_t kEntriesMax = 1000;
    {
        std::lock_guard lock(mutex_);
        std::erase_if(entries_, [&](const auto& entry) { return entry.second.refresh_ns <= now_ns; });
        if (const auto found = entries_.find(key); found != entries_.end()) return found->second.credentials;
    }
    DROVER_TRY(Credentials fresh, fetch());
    std::lock_guard lock(mutex_);
    if (entries_.size() < kEntriesMax && fresh.expires_ns > now_ns)
        entries_[key] = {fresh, std::min(now_ns + kAgeMaxNs, fresh.expires_ns - kExpiryMarginNs)};
    return fresh;
}

}  // namespace drover::cloud
