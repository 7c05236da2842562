// SPDX-License-Identifier: Apache-2.0
// Checks the encoding of text files that users supply.
#pragma once
#include <string_view>

#include "base/result.h"

namespace drover {

// Removes a UTF-8 byte order mark. Returns InvalidArgument for text with a UTF-16 one.
inline Result<std::string_view> utf8_content(std::string_view bytes) {
    if (bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF"))
        return Error(Code::InvalidArgument, "the file is encoded in UTF-16; save it as UTF-8");
    return bytes.substr(bytes.starts_with("\xEF\xBB\xBF") ? 3 : 0);
}

}  // namespace drover
