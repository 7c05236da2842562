// SPDX-License-Identifier: Apache-2.0
// Decides when a failing check restarts its task, according to check_restart.
#pragma once
#include <cstdint>

#include "agent/services/check.h"

namespace drover::model {
class ServiceCheck;
}

namespace drover::agent {

class RestartWatch {
 public:
    // `began_ns` must come from the same clock as the `now_ns` passed to due().
    RestartWatch(const model::ServiceCheck& check, int64_t began_ns);

    // Records the status after a run, and returns whether to restart the task.
    bool due(CheckStatus status, int64_t now_ns);

 private:
    int64_t limit_, allowed_ns_, counts_from_ns_;
    bool ignore_warnings_;
    int64_t unhealthy_since_ns_ = 0;
};

}  // namespace drover::agent
