// SPDX-License-Identifier: Apache-2.0
#include "agent/host/crash_report.h"

#include "base/strings.h"
#include "plugin-sdk/process/crash_format.h"

namespace drover::agent {

void CrashReport::parse_line(std::string_view line) {
    namespace format = sdk::crash_format;
    // Task events are replicated, so they get a shorter trace than the log.
    constexpr size_t kFieldBytesMax = 512, kFrameBytesMax = 200, kFramesMax = 16;
    const auto read = [line](std::string_view prefix, std::string& field) {
        if (line.starts_with(prefix))
            field = valid_utf8(std::string(line.substr(prefix.size(), kFieldBytesMax)));
    };
    if (line.starts_with(format::kSignal)) *this = {};
    read(format::kSignal, signal);
    if (signal.empty()) return;
    read(format::kCall, call);
    read(format::kTask, task_id);
    read(format::kException, exception);
    if (line.starts_with(format::kFrame) && frames.size() < kFramesMax)
        frames.push_back(valid_utf8(std::string(line.substr(0, kFrameBytesMax))));
}

std::string CrashReport::summary() const {
    return "crashed with " + signal + (call.empty() ? "" : " in " + call);
}

std::string CrashReport::trace() const {
    return frames.empty() ? "" : "\n" + join(frames, "\n");
}

}  // namespace drover::agent
