// SPDX-License-Identifier: Apache-2.0
// Logging for a process that is about to die.
#pragma once
#include <string_view>

namespace drover::log {

// Appends an error line to the log file, if one is configured. Takes no lock and does not use the heap, so a
// signal handler may call it.
void write_crash_line(std::string_view text);

}  // namespace drover::log
