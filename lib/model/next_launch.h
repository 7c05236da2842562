// SPDX-License-Identifier: Apache-2.0
// Computes the launch times of periodic jobs, for the servers and the CLI.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

class PeriodicConfig;

// Returns the first launch after `after` in Unix nanoseconds, or 0 if there is none. Returns InvalidArgument
// for an invalid cron expression or time zone.
Result<int64_t> next_launch(const PeriodicConfig& periodic, int64_t after);

// Formats a time as RFC 3339 in the job's time zone.
std::string format_launch_time(const PeriodicConfig& periodic, int64_t at);

}  // namespace drover::model
