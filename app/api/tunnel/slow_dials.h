// SPDX-License-Identifier: Apache-2.0
// Remembers the nodes whose dial failed only after a wait, so that requests to them try a tunnel first.
// Thread-safe.
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "base/clock.h"

namespace drover::api {

class SlowDials {
 public:
    bool contains(const std::string& node_id, int64_t now_ns) const {
        const std::lock_guard lock(mutex_);
        const auto found = expiry_.find(node_id);
        return found != expiry_.end() && now_ns < found->second;
    }
    // Ignores a quick failure: it is cheap to repeat, and may only mean that the agent was restarting.
    void record(const std::string& node_id, int64_t duration_ns, int64_t now_ns) {
        if (duration_ns < kSlowNs) return;
        const std::lock_guard lock(mutex_);
        std::erase_if(expiry_, [now_ns](const auto& entry) { return entry.second <= now_ns; });
        expiry_[node_id] = now_ns + kRememberedNs;
    }
    void erase(const std::string& node_id) {
        const std::lock_guard lock(mutex_);
        expiry_.erase(node_id);
    }

 private:
    static constexpr int64_t kSlowNs = kSecond;
    static constexpr int64_t kRememberedNs = 5 * kMinute;

    mutable std::mutex mutex_;
    std::map<std::string, int64_t> expiry_;  // by node ID, so the cluster's size bounds it
};

}  // namespace drover::api
