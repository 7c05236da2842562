// SPDX-License-Identifier: Apache-2.0
// Decides when nobody will attach to a session again. Only the seconds in which a viewer could have attached
// count, so an outage of the agent or the servers does not end a command.
#pragma once
#include <chrono>

#include "base/fd.h"

namespace drover::init {

class Abandonment {
 public:
    using Clock = std::chrono::steady_clock;

    Abandonment();

    void note_contact();
    bool has_recent_contact() const;
    // Call it at least once a second.
    void update();
    bool is_due() const { return idle_seconds_ >= limit_seconds_; }
    int64_t limit_seconds() const { return limit_seconds_; }

 private:
    int64_t limit_seconds_ = 120, idle_seconds_ = 0;
    Clock::time_point heard_at_ = Clock::now(), probed_at_;
    UniqueFd probe_;
};

}  // namespace drover::init
