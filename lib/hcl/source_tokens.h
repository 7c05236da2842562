// SPDX-License-Identifier: Apache-2.0
// Splits HCL into tokens for the formatter, dropping only the whitespace between them. Comments and newlines
// are tokens too, and a whole string or heredoc is one token.
#pragma once
#include <string_view>
#include <vector>

#include "base/result.h"
#include "hcl/scanner.h"

namespace drover::hcl {

enum class CommentStyle { None, Line, Block };

struct SourceToken {
    Tok kind = Tok::Invalid;  // a comment has the kind `Tok::Invalid`
    std::string_view text;    // points into the source; a Newline is "\n" or "\r\n"
    CommentStyle comment = CommentStyle::None;
    friend bool operator==(const SourceToken&, const SourceToken&) = default;
};

// Splits HCL into tokens, skipping any byte order mark. Returns InvalidArgument for an unterminated token or
// a lone carriage return.
Result<std::vector<SourceToken>> source_tokens(std::string_view text);

}  // namespace drover::hcl
