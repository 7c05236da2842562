// SPDX-License-Identifier: Apache-2.0
#include "http/wait.h"

#include <poll.h>

#include "base/clock.h"

namespace drover::http {

void wait_for(const Wait& wait) {
    pollfd entry{wait.fd, wait.events, 0};
    const int64_t left = std::max<int64_t>(0, wait.until - mono_now());
    // Round up, so that the deadline has passed when poll() times out.
    const int64_t timeout_ms = left == 0 ? 0 : std::min<int64_t>(left / kMillisecond + 1, INT32_MAX);
    ::poll(&entry, 1, wait.until == INT64_MAX ? -1 : static_cast<int>(timeout_ms));
}

bool is_ready(int fd, short events) {
    pollfd entry{fd, events, 0};
    return ::poll(&entry, 1, 0) > 0;
}

}  // namespace drover::http
