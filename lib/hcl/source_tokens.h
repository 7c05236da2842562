// SPDX-License-Identifier: Apache-2.0
// A source as a flat list of words that loses nothing but the blanks between them: comments and line ends are
// words too, and a string or a heredoc is one word with all that is in it. For layout.cpp and its tests.
#pragma once
#include <string_view>
#include <vector>

#include "base/result.h"
#include "hcl/scanner.h"

namespace drover::hcl {

enum class Remark { No, ToLineEnd, Enclosed };  // whether a word is a comment, and of which kind

struct SourceWord {
    Tok kind = Tok::Invalid;  // Invalid for comments
    std::string_view text;    // a part of the source; a Newline is "\n" or "\r\n"
    Remark remark = Remark::No;
    friend bool operator==(const SourceWord&, const SourceWord&) = default;
};

// A byte order mark is no word. InvalidArgument for what does not end, and for a carriage return that stands
// alone.
Result<std::vector<SourceWord>> source_words(std::string_view text);

}  // namespace drover::hcl
