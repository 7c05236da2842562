// SPDX-License-Identifier: Apache-2.0
// Detects input that would crash the base64url decoder of the cjose library.
#pragma once
#include <string_view>

namespace drover::jwt {

// Returns true if the text ends in a base64 group of a single character, not counting padding. Such text is
// invalid, and cjose aborts the process when it decodes the padded form.
inline bool is_truncated_base64(std::string_view text) {
    return text.substr(0, text.find('=')).size() % 4 == 1;
}

}  // namespace drover::jwt
