// SPDX-License-Identifier: Apache-2.0
// Rates: whether somebody asks more often than is allowed. Who keeps to it may ask that many times at once,
// or evenly. Thread-safe, and quick: it is asked for each request.
#pragma once
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>

#include "api/server/request.h"

namespace drover::api {

class Rates {
 public:
    explicit Rates(int64_t per_second_max) : per_second_max_(per_second_max) {}  // 0: no limit

    // `who`: an address, or a secret; neither is kept.
    bool allows(std::string_view who, int64_t now_ns);
    int64_t per_second_max() const { return per_second_max_; }

 private:
    const int64_t per_second_max_;
    std::mutex mutex_;
    // Until when somebody's requests would take if they came evenly. Who is not here, or in the past, has a
    // second's ahead.
    std::unordered_map<size_t, int64_t> busy_until_;
    size_t tidy_at_ = 1024;
};

// Nothing, or what the client is told. Each other machine has a limit, and each secret, wherever it is used;
// who is on this machine and has none may be a proxy, and speak for many.
std::string too_often(const Request& request, Rates& rates, int64_t now_ns);

}  // namespace drover::api
