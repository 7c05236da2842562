// SPDX-License-Identifier: Apache-2.0
// printf flags and number formatting. Internal to print.cpp.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace drover::templates {

// The flags, width and precision of a directive such as "%-#10.3x".
struct Flags {
    bool minus = false, plus = false, sharp = false, space = false, zero = false;
    bool names = false;   // %+v: print struct field names
    bool source = false;  // %#v: print Go syntax
    std::optional<int> width;
    std::optional<int> precision;

    // Pads `text` to the field width in `width`, if that is set.
    std::string padded(std::string text) const;
    std::string integer(uint64_t magnitude, bool negative, int base, char verb) const;
    // A precision of -1 gives the fewest digits that round-trip.
    std::string real(double number, char verb, int precision) const;
    std::string character(uint64_t code_point) const;         // formats for the verb %c
    std::string quoted_character(uint64_t code_point) const;  // formats for the verb %q
    std::string code_point(uint64_t code_point) const;        // formats for the verb %U
};

// Quotes a string with Go's escapes. With `ascii`, also escapes all non-ASCII characters.
std::string quoted_text(std::string_view text, char quote, bool ascii);

}  // namespace drover::templates
