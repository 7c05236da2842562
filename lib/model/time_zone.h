// SPDX-License-Identifier: Apache-2.0
// The time zones that jobs name. Their rules are files of this machine, each read once.
#pragma once
#include <absl/time/time.h>

#include <cstdint>
#include <string>

#include "base/result.h"

namespace drover::model {

// A name of tzdata, "UTC" or "Local"; empty is UTC. InvalidArgument for any other.
Result<absl::TimeZone> find_time_zone(const std::string& name);

// RFC 3339, as the clocks of the zone show that time (unix ns).
std::string clock_text(int64_t at, const absl::TimeZone& zone);

}  // namespace drover::model
