// SPDX-License-Identifier: Apache-2.0
// String helpers with the semantics of Go's strings package, shared by the template functions.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "base/regex.h"
#include "template/value.h"

namespace drover::templates {

enum class Ends { Both, Left, Right };
enum class EmptyLines { Bare, Indented };

std::string trim_space(std::string_view text);
// Trims all characters that occur in `characters`.
std::string trim_any(std::string_view text, std::string_view characters, Ends ends);
// Replaces the first `count` occurrences of `from` with `to`; a negative `count` means no limit. An empty
// `from` matches between characters.
std::string replace_text(std::string_view text, std::string_view from, std::string_view to, int64_t count);
// Splits `text` into at most `count` parts; a negative `count` means no limit. An empty separator splits the
// text into characters.
std::vector<std::string> split_text(std::string_view text, std::string_view separator, int64_t count = -1);
std::string indented(std::string_view text, int64_t spaces, EmptyLines empty);
std::string repeated(std::string_view text, int64_t count);
// Returns the digest of `text` in hexadecimal. `algorithm` is an OpenSSL name such as "sha256". Throws
// Failure if the algorithm is not available.
std::string hex_digest(const char* algorithm, std::string_view text);

extern const Regex::Limits kRegexLimits;
// Compiles a pattern. Throws Failure with a Go-style message.
Regex regex(const std::string& pattern);

// Returns the value, or throws its error as a Failure.
template <class T>
T value_of(Result<T> result) {
    if (!result) throw Failure{result.error().message()};
    return std::move(*result);
}

}  // namespace drover::templates
