// SPDX-License-Identifier: Apache-2.0
// The usual look of a file in native syntax, for `drover fmt`: two spaces a level, one around operators, the
// `=` and the comments of neighbouring lines below one another. Only blanks between words change: no line is
// joined or broken, and comments, strings, heredocs and line ends stay byte for byte. Pure.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::hcl {

// Laying out the result again changes nothing. InvalidArgument, with the parser's messages, for what is no
// HCL. The result is read once more, and is an error unless it has the very same words.
Result<std::string> format_source(std::string_view text, const std::string& filename);

}  // namespace drover::hcl
