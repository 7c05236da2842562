// SPDX-License-Identifier: Apache-2.0
// Parses human-readable byte sizes.
#pragma once
#include <cmath>
#include <cstdint>
#include <optional>
#include <string_view>

#include "base/strings.h"

namespace drover {

// Accepts "100GB", "1.5 MiB" or "4096". Returns nullopt for invalid input.
inline std::optional<uint64_t> parse_bytes(std::string_view text) {
    constexpr std::string_view kPrefixes = "kmgtp";
    text = trim(text);
    const size_t end = std::min(text.size(), text.find_first_not_of("0123456789."));
    const auto number = parse_double(text.substr(0, end));
    std::string unit = to_lower(trim(text.substr(end)));
    if (ends_with(unit, "b")) unit.pop_back();
    const bool binary = ends_with(unit, "i");
    if (binary) unit.pop_back();
    const size_t power = unit.empty() ? 0 : kPrefixes.find(unit) + 1;
    if (!number || unit.size() > 1 || (power == 0 && (binary || !unit.empty()))) return std::nullopt;
    const double bytes = *number * std::pow(binary ? 1024.0 : 1000.0, static_cast<double>(power));
    if (!(bytes >= 0 && bytes < 9e18)) return std::nullopt;
    return static_cast<uint64_t>(bytes);
}

}  // namespace drover
