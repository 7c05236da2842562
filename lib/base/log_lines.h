// SPDX-License-Identifier: Apache-2.0
// Lines of the log for somebody who wants them otherwise than the agent writes them (`/v1/agent/monitor`).
// Apart from log.h, which everybody includes.
#pragma once
#include "base/log.h"

namespace drover::log {

// As it would be written, with the time of now and a line end.
std::string format_log_line(Format format, Level level, std::string_view component, std::string_view message,
                            Fields fields = {});
// See log.h.
int add_tap(Level level, std::function<void(std::string_view line)> tap, Format format);

}  // namespace drover::log
