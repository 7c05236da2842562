// SPDX-License-Identifier: Apache-2.0
// Patterns in the names of a run's files, such as "train-%j.%3a.out".
#pragma once
#include <algorithm>
#include <map>
#include <string>
#include <string_view>

#include "base/strings.h"

namespace drover {

// A width pads a number with zeros, and "%%" is a percent sign. Unknown letters are kept.
inline std::string expand_file_pattern(std::string_view pattern, const std::map<char, std::string>& values) {
    constexpr std::string_view kDigits = "0123456789";
    constexpr uint64_t kWidthMax = 10;
    std::string out;
    for (size_t at = 0; at < pattern.size(); ++at) {
        const size_t letter =
            pattern[at] == '%' ? pattern.find_first_not_of(kDigits, at + 1) : pattern.size();
        const auto found = letter < pattern.size() ? values.find(pattern[letter]) : values.end();
        if (found == values.end()) {
            out += pattern[at];
            if (pattern.substr(at, 2) == "%%") ++at;
            continue;
        }
        const auto& value = found->second;
        const size_t width =
            std::min(parse_uint(pattern.substr(at + 1, letter - at - 1)).value_or(0), kWidthMax);
        if (width > value.size() && parse_uint(value)) out.append(width - value.size(), '0');
        out += value;
        at = letter;
    }
    return out;
}

}  // namespace drover
