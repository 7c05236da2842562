// SPDX-License-Identifier: Apache-2.0
// Formats native HCL for `drover fmt`: two spaces per level, one space around operators, and `=` and comments
// aligned across adjacent lines. Only whitespace between tokens changes. Lines are never joined or split, and
// comments, strings, heredocs and line endings are preserved.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::hcl {

// Formats HCL source text; formatting the result again changes nothing. Returns InvalidArgument with the
// parser's diagnostics for invalid HCL. As a safeguard, also fails if formatting would change any token.
Result<std::string> format_source(std::string_view text, const std::string& filename);

}  // namespace drover::hcl
