// SPDX-License-Identifier: Apache-2.0
// When a periodic job is due. The servers launch by it, and the command line tells it. Callers say what time
// it is.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

class PeriodicConfig;

// The first time after `after`, both unix ns; 0: never again. InvalidArgument: an expression or the time zone
// is none.
Result<int64_t> next_launch(const PeriodicConfig& periodic, int64_t after);

// RFC 3339, as clocks show it in the job's time zone.
std::string format_launch_time(const PeriodicConfig& periodic, int64_t at);

}  // namespace drover::model
