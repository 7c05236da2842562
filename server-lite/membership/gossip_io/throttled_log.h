// SPDX-License-Identifier: Apache-2.0
// What strangers send may be as much as they like: the log has each reason once in ten seconds, and few
// of them. Not thread-safe.
#pragma once
#include <set>
#include <string>

#include "base/clock.h"
#include "base/log.h"

namespace drover::server::gossip {

class ThrottledLog {
 public:
    void note(const std::string& reason, const std::string& from) {
        constexpr size_t kReasonsMax = 10;
        constexpr int64_t kEveryNs = 10 * kSecond;
        if (const int64_t now = mono_now(); now - since_ >= kEveryNs) {
            if (unsaid_ > 0) log::warn("server.gossip", "refused more of the kind", {{"count", unsaid_}});
            since_ = now;
            unsaid_ = 0;
            said_.clear();
        }
        if (said_.size() < kReasonsMax && said_.insert(reason).second)
            log::warn("server.gossip", "refused", {{"reason", reason}, {"from", from}});
        else
            ++unsaid_;
    }

 private:
    int64_t since_ = 0;
    std::set<std::string> said_;
    uint64_t unsaid_ = 0;
};

}  // namespace drover::server::gossip
