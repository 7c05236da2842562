// SPDX-License-Identifier: Apache-2.0
// Rate-limits warnings about rejected messages, which anyone can send. Logs at most ten distinct reasons
// every ten seconds. Not thread-safe.
#pragma once
#include <set>
#include <string>

#include "base/clock.h"
#include "base/log.h"

namespace drover {

class ThrottledLog {
 public:
    explicit ThrottledLog(const char* component) : component_(component) {}

    void warn(std::string_view full_reason, std::string_view from) {
        constexpr size_t kReasonBytesMax = 1000;  // a reason may quote the message
        const std::string reason(full_reason.substr(0, kReasonBytesMax));
        constexpr size_t kReasonsMax = 10;
        constexpr int64_t kEveryNs = 10 * kSecond;
        if (const int64_t now = mono_now(); now - since_ >= kEveryNs) {
            if (suppressed_ > 0)
                log::warn(component_, "suppressed warnings about refused messages", {{"count", suppressed_}});
            since_ = now;
            suppressed_ = 0;
            logged_.clear();
        }
        if (logged_.size() < kReasonsMax && logged_.insert(reason).second)
            log::warn(component_, "refused", {{"reason", reason}, {"from", from}});
        else
            ++suppressed_;
    }

 private:
    const char* component_;
    int64_t since_ = 0;
    std::set<std::string> logged_;
    uint64_t suppressed_ = 0;
};

}  // namespace drover
