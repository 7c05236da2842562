// SPDX-License-Identifier: Apache-2.0
// Log lines in a format chosen by the reader, for `/v1/agent/monitor`. Separate from log.h, which nearly
// every file includes.
#pragma once
#include "base/log.h"

namespace drover::log {

// Formats a log line, with the current time and a trailing newline.
std::string format_log_line(Format format, Level level, std::string_view component, std::string_view message,
                            Fields fields = {});
// Like add_tap() in log.h, with a format of the caller's choice.
int add_tap(Level level, std::function<void(std::string_view line)> tap, Format format);

}  // namespace drover::log
