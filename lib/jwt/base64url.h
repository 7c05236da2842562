// SPDX-License-Identifier: Apache-2.0
// Guards cjose's base64url decoder.
#pragma once
#include <string_view>

namespace drover::jwt {

// True if the text ends, or its padding begins, one digit into a group. cjose aborts on the latter.
inline bool is_truncated_base64(std::string_view text) {
    return text.substr(0, text.find('=')).size() % 4 == 1;
}

}  // namespace drover::jwt
