// SPDX-License-Identifier: Apache-2.0
// The task config options of the bundled drivers that an isolation level refuses. Servers check what a job
// states, and drivers check the same options after interpolation.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

#include "base/isolation.h"

namespace drover {

// User and group IDs below this belong to the host's system accounts.
inline constexpr uint32_t kFirstRegularId = 1000;

// The priority ceiling of an isolated namespace, unless the operator sets another.
inline constexpr int64_t kDefaultMaxPriority = 50;

// Formats a refusal. `setting` is the job's field with its value, and `fix` an imperative.
std::string isolation_refusal(std::string_view setting, Isolation level, std::string_view fix);

// Returns the refusal of one option, or an empty string. `key` is a path such as "mount.type". For a list,
// call it with each element.
std::string refuse_option(Isolation level, std::string_view driver, std::string_view key,
                          std::string_view value);

}  // namespace drover
