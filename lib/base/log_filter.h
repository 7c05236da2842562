// SPDX-License-Identifier: Apache-2.0
// Lets a process rewrite its log lines before they are written out or passed to subscribers (add_tap()).
#pragma once
#include <vector>

#include "base/log.h"

namespace drover::log {

// A filter runs on whichever thread logs the message, and must not log anything itself.
using Filter =
    std::function<void(std::string_view component, std::string& message, std::vector<Field>& fields)>;
// Replaces the filter; null removes it.
void set_filter(Filter filter);

}  // namespace drover::log
