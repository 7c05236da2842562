// SPDX-License-Identifier: Apache-2.0
// Lets the blocking and asynchronous clients share their code. State machines never block, but return the
// event that they need. The blocking client waits with wait_for(), the asynchronous one with Asio.
#pragma once
#include <cstdint>
#include <optional>

#include "base/result.h"

namespace drover::http {

struct Wait {
    int fd = -1;
    short events = 0;   // poll(2) flags
    int64_t until = 0;  // monotonic time at which to resume even without the event
};

// Result of a state machine step: the event to wait for, or nullopt when done.
using Step = Result<std::optional<Wait>>;

void wait_for(const Wait& wait);
bool is_ready(int fd, short events);

}  // namespace drover::http
