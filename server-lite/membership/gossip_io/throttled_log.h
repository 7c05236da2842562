// SPDX-License-Identifier: Apache-2.0
// Rate-limits warnings about rejected messages, which anyone can send. Logs at most ten distinct reasons
// every ten seconds. Not thread-safe.
#pragma once
#include <set>
#include <string>

#include "base/clock.h"
#include "base/log.h"

namespace drover::server::gossip {

class ThrottledLog {
 public:
    void warn(const std::string& reason, const std::string& from) {
        constexpr size_t kReasonsMax = 10;
        constexpr int64_t kEveryNs = 10 * kSecond;
        if (const int64_t now = mono_now(); now - since_ >= kEveryNs) {
            if (suppressed_ > 0)
                log::warn("server.gossip", "suppressed warnings about refused messages",
                          {{"count", suppressed_}});
            since_ = now;
            suppressed_ = 0;
            logged_.clear();
        }
        if (logged_.size() < kReasonsMax && logged_.insert(reason).second)
            log::warn("server.gossip", "refused", {{"reason", reason}, {"from", from}});
        else
            ++suppressed_;
    }

 private:
    int64_t since_ = 0;
    std::set<std::string> logged_;
    uint64_t suppressed_ = 0;
};

}  // namespace drover::server::gossip
