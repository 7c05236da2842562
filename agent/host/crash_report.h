// SPDX-License-Identifier: Apache-2.0
// A plugin's crash report, parsed from its stderr (plugin-sdk/process/crash_format.h).
#pragma once
#include <string>
#include <string_view>
#include <vector>

namespace drover::agent {

struct CrashReport {
    std::string signal;     // "SIGSEGV"; empty if the plugin has not crashed
    std::string call;       // empty for a thread that the SDK does not manage
    std::string task_id;    // an allocation ID for network RPCs; empty if the call was not for a task
    std::string exception;  // may contain a job's data
    std::vector<std::string> frames;

    // Ignores lines that are not part of a report. Limits the size of each field.
    void parse_line(std::string_view line);

    // Neither text contains a job's data, so any user may see them.
    std::string summary() const;  // "crashed with SIGSEGV in StartTask"
    std::string trace() const;    // each frame is preceded by a newline
};

}  // namespace drover::agent
