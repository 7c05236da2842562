// SPDX-License-Identifier: Apache-2.0
// Parses Go's number and string literals.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace drover::templates {

// Decodes a Go literal in backquotes, double quotes or single quotes. Returns nullopt if it is invalid.
std::optional<std::string> unquoted(std::string_view text);

// Like strconv.ParseInt and ParseUint. With base 0, a prefix selects the base (0x1F, 0o17, 010, 0b1) and
// underscores are allowed.
std::optional<int64_t> parse_int64(std::string_view text, int base);
std::optional<uint64_t> parse_uint64(std::string_view text, int base);
// Parses a float like Go's strconv.ParseFloat, including "inf", "nan" and hexadecimal forms such as "0x1p-2".
std::optional<double> parse_float64(std::string_view text);

}  // namespace drover::templates
