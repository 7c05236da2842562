// SPDX-License-Identifier: Apache-2.0
// Detects input that would crash the base64url decoder of the cjose library.
#pragma once
#include <string_view>

namespace drover::jwt {

// Returns true if the last four-character group has only one character before the padding or the end, which
// is invalid base64. cjose aborts the process if padding follows such a character.
inline bool is_truncated_base64(std::string_view text) {
    return text.substr(0, text.find('=')).size() % 4 == 1;
}

}  // namespace drover::jwt
