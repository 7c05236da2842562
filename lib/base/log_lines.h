// SPDX-License-Identifier: Apache-2.0
// Log lines in a style chosen by the reader, for `/v1/agent/monitor` and syslog. Separate from log.h, which
// nearly every file includes.
#pragma once
#include "base/log.h"

namespace drover::log {

struct LineStyle {
    Format format = Format::Text;
    bool location = false;  // adds the source file and line
    bool colour = false;
};

// Formats a log line, with the current time and a trailing newline.
std::string format_log_line(Format format, Level level, std::string_view component, std::string_view message,
                            Fields fields = {});
// Like add_tap() in log.h, with a style of the caller's choice. `tap` must neither block nor log.
int add_tap(Level level, std::function<void(Level, std::string_view line)> tap, LineStyle style);

}  // namespace drover::log
