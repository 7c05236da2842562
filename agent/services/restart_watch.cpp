// SPDX-License-Identifier: Apache-2.0
#include "agent/services/restart_watch.h"

#include <algorithm>

#include "proto/model/model.pb.h"

namespace drover::agent {

// Failures during the first half of a check interval after `began_ns` do not count toward a restart. This
// matches Nomad, which runs no check that early.
RestartWatch::RestartWatch(const model::ServiceCheck& check, int64_t began_ns)
    : limit_(check.check_restart().limit()),
      allowed_ns_(check.interval() * (limit_ - 1)),
      counts_from_ns_(began_ns + std::max(check.check_restart().grace(), check.interval() / 2)),
      ignore_warnings_(check.check_restart().ignore_warnings()) {}

bool RestartWatch::due(CheckStatus status, int64_t now_ns) {
    const bool healthy =
        status == CheckStatus::Passing || (status == CheckStatus::Warning && ignore_warnings_);
    if (healthy) unhealthy_since_ns_ = 0;
    if (healthy || limit_ <= 0 || now_ns < counts_from_ns_) return false;
    if (unhealthy_since_ns_ == 0) unhealthy_since_ns_ = now_ns;
    return now_ns - unhealthy_since_ns_ >= allowed_ns_;
}

}  // namespace drover::agent
