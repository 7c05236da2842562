// SPDX-License-Identifier: Apache-2.0
// Keeps a command that follows a run alive while the servers are unreachable.
#pragma once
#include <functional>
#include <string_view>

#include "base/result.h"

namespace drover::cli {

// Returns true if the same request may succeed later.
bool is_transient_error(const Error& error);

// Repeats `read` every second for as long as its error is transient. Reports the start and the end of the
// outage.
Status retry_through_outage(const std::function<Status()>& read,
                            const std::function<void(std::string_view)>& report);

}  // namespace drover::cli
