// SPDX-License-Identifier: Apache-2.0
// Lets a process rewrite its log lines before any sink or tap sees them.
#pragma once
#include <vector>

#include "base/log.h"

namespace drover::log {

// Runs on the logging thread, and must not log.
using Filter =
    std::function<void(std::string_view component, std::string& message, std::vector<Field>& fields)>;
// Replaces the filter; null removes it.
void set_filter(Filter filter);

}  // namespace drover::log
