// SPDX-License-Identifier: Apache-2.0
// Encodes and decodes base64url, and detects input that would crash the decoder of the cjose library.
#pragma once
#include <optional>
#include <string>
#include <string_view>

#include "base/strings.h"

namespace drover::jwt {

inline std::string base64_url(std::string_view bytes) {
    auto text = replace_all(replace_all(base64_encode(bytes), "+", "-"), "/", "_");
    text.resize(text.find_last_not_of('=') + 1);
    return text;
}

// Decodes base64url with or without padding.
inline std::optional<std::string> from_base64_url(std::string_view text) {
    auto standard = replace_all(replace_all(text, "-", "+"), "_", "/");
    standard.resize((standard.size() + 3) / 4 * 4, '=');
    return base64_decode(standard);
}

// Returns true if the text ends in a base64 group of a single character, not counting padding. Such text is
// invalid, and cjose aborts the process when it decodes the padded form.
inline bool is_truncated_base64(std::string_view text) {
    return text.substr(0, text.find('=')).size() % 4 == 1;
}

}  // namespace drover::jwt
