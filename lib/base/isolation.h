// SPDX-License-Identifier: Apache-2.0
// The isolation levels of namespaces. See docs/operating/security-model.md.
#pragma once
#include <optional>
#include <string_view>

namespace drover {

// In ascending order of strictness. The numbers are those of the plugin protocol.
enum class Isolation : int { Privileged = 0, Baseline = 1, Restricted = 2 };

constexpr std::string_view isolation_name(Isolation level) {
    if (level == Isolation::Privileged) return "privileged";
    return level == Isolation::Baseline ? "baseline" : "restricted";
}

constexpr std::optional<Isolation> parse_isolation(std::string_view name) {
    for (const auto level : {Isolation::Privileged, Isolation::Baseline, Isolation::Restricted})
        if (name == isolation_name(level)) return level;
    return std::nullopt;
}

// Reads the level that an object requires. A name from a later version counts as the strictest level.
constexpr Isolation required_isolation(std::string_view name) {
    return name.empty() ? Isolation::Privileged : parse_isolation(name).value_or(Isolation::Restricted);
}

}  // namespace drover
