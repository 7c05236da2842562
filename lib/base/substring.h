// SPDX-License-Identifier: Apache-2.0
// Substring search for untrusted input, on which std::string::find can take O(text * pattern) time.
#pragma once
#include <cstring>
#include <string_view>

namespace drover {

// Like text.find(part, from), in linear time.
inline size_t find_substring(std::string_view text, std::string_view part, size_t from = 0) {
    constexpr size_t kShortBytes = 32;
    if (part.size() <= kShortBytes || from >= text.size()) return text.find(part, from);
    const void* found = ::memmem(text.data() + from, text.size() - from, part.data(), part.size());
    return found ? static_cast<size_t>(static_cast<const char*>(found) - text.data()) : text.npos;
}

}  // namespace drover
