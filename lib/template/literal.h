// SPDX-License-Identifier: Apache-2.0
// Parses Go's number and string literals.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace drover::templates {

// Unquotes `raw`, "text\n" or 'c'. Returns nullopt for an invalid literal.
std::optional<std::string> unquoted(std::string_view text);

// Like strconv.ParseInt and ParseUint. With base 0, a prefix selects the base (0x1F, 0o17, 010, 0b1) and
// underscores are allowed.
std::optional<int64_t> parse_int64(std::string_view text, int base);
std::optional<uint64_t> parse_uint64(std::string_view text, int base);
// strconv.ParseFloat: also inf, nan, 0x1p-2.
std::optional<double> parse_float64(std::string_view text);

}  // namespace drover::templates
