// SPDX-License-Identifier: Apache-2.0
// The line prefixes of the crash report that a plugin writes to stderr and the agent parses. See
// docs/reference/plugin-protocol.md.
#pragma once
#include <csignal>
#include <string_view>
#include <utility>

namespace drover::sdk::crash_format {

// Agents log everything from "fatal error: " onwards at the error level.
constexpr std::string_view kSignal = "fatal error: plugin crashed with ";
constexpr std::string_view kCall = "  call: ";
constexpr std::string_view kTask = "  task: ";
constexpr std::string_view kException = "  uncaught exception: ";
constexpr std::string_view kFrame = "  #";

// The call name for work that the SDK does for a running task outside any RPC.
constexpr std::string_view kMonitoring = "task monitoring";

constexpr std::pair<int, std::string_view> kSignals[] = {
    {SIGABRT, "SIGABRT"}, {SIGBUS, "SIGBUS"}, {SIGFPE, "SIGFPE"},  {SIGILL, "SIGILL"},
    {SIGSEGV, "SIGSEGV"}, {SIGSYS, "SIGSYS"}, {SIGTRAP, "SIGTRAP"}};

// Returns an empty string if the signal does not indicate a crash.
constexpr std::string_view signal_name(int signal) {
    for (const auto& [number, name] : kSignals)
        if (number == signal) return name;
    return {};
}

}  // namespace drover::sdk::crash_format
