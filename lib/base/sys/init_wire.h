// SPDX-License-Identifier: Apache-2.0
// How drover-init, the agent and the commands inside a run communicate: through signals, and files in the
// task's secrets directory. A running task keeps its init when the agent is upgraded, so only add to this.
#pragma once
#include <sys/resource.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <map>
#include <string>
#include <string_view>

namespace drover::init {

// Written by the agent.
inline constexpr const char* kSettingsFile = ".init";                 // entries
inline constexpr const char* kEnvironmentFile = ".init-environment";  // entries
inline constexpr const char* kStopFile = ".init-stop";                // the reason; empty until a stop
// Written by the init.
inline constexpr const char* kStatusFile = ".init-status";  // entries: pid, peak_bytes, cpu_ns

inline constexpr const char* kSessionSocket = ".init-session";  // see session_link.h; a step appends "-NAME"

// These two make the init deliver the task's kill signal and its warning signal.
inline constexpr int kStopRequest = SIGPWR, kWarnRequest = SIGVTALRM;
inline constexpr const char *kStopRequestName = "SIGPWR", *kWarnRequestName = "SIGVTALRM";

// A process with this name is a step. It gets SIGRTMIN, with the signal for its tasks as the value.
inline constexpr const char* kStepProcessName = "srun-step";

// Stored as `NAME=VALUE`, each followed by a zero byte.
using Entries = std::map<std::string, std::string>;

inline std::string encode_entries(const Entries& entries) {
    std::string out;
    for (const auto& [name, value] : entries)
        out.append(name).append("=").append(value.c_str()).push_back('\0');
    return out;
}

inline Entries decode_entries(std::string_view text) {
    Entries entries;
    while (!text.empty()) {
        const auto entry = text.substr(0, text.find('\0'));
        text.remove_prefix(std::min(text.size(), entry.size() + 1));
        if (const size_t equals = entry.find('='); equals > 0 && equals != std::string_view::npos)
            entries.emplace(entry.substr(0, equals), entry.substr(equals + 1));
    }
    return entries;
}

// An entry of an environment that is no variable: soft resource limits, as "RESOURCE:VALUE," for each.
inline constexpr const char* kLimitsEntry = ".limits";

// Sets this process's soft limits, up to its hard ones.
inline void apply_limits(const std::string& text) {
    for (const char* at = text.c_str(); *at != '\0';) {
        char* end = nullptr;
        const auto resource = static_cast<decltype(RLIMIT_CORE)>(std::strtoul(at, &end, 10) % RLIM_NLIMITS);
        if (*end != ':') return;
        const rlim_t value = std::strtoull(end + 1, &end, 10);
        if (rlimit limit{}; ::getrlimit(resource, &limit) == 0) {
            limit.rlim_cur = std::min(value, limit.rlim_max);
            ::setrlimit(resource, &limit);
        }
        at = *end == ',' ? end + 1 : end;
    }
}

}  // namespace drover::init
