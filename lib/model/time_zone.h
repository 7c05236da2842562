// SPDX-License-Identifier: Apache-2.0
// Time zones for jobs, loaded from the system's tzdata and cached.
#pragma once
#include <absl/time/time.h>

#include <cstdint>
#include <string>

#include "base/result.h"

namespace drover::model {

// Loads a time zone. `name` is a tzdata name, "Local", "UTC" or "" (which means UTC). Returns InvalidArgument
// for any other name.
Result<absl::TimeZone> find_time_zone(const std::string& name);

// Formats Unix nanoseconds as RFC 3339 in the given zone.
std::string format_in_zone(int64_t at, const absl::TimeZone& zone);

}  // namespace drover::model
