// SPDX-License-Identifier: Apache-2.0
// What the bundled drivers share to enforce an isolation level.
#pragma once
#include <string_view>

#include "drover/process_task.h"
#include "drover/types.h"
#include "drover/value.h"

namespace drover::drivers {

inline constexpr int64_t kIsolatedPidsLimit = 16'384;  // unless the operator has set a limit

inline bool is_isolated(const sdk::TaskConfig& task) {
    return task.isolation != Isolation::Privileged;
}

// Applies base/isolation_rules.h to a task's interpolated config.
Status check_isolated_options(const sdk::TaskConfig& task, std::string_view driver, const sdk::Value& config);

// Sets `driver.<name>.runtime.unpatched` if this version of runc has known container escapes.
void report_unpatched_runc(std::string_view driver, std::string_view version,
                           std::map<std::string, sdk::Attribute>& attributes);

}  // namespace drover::drivers
