// SPDX-License-Identifier: Apache-2.0
// Go's strings package, as far as functions of several families want it.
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
// Every character that is in `characters`.
std::string trim_any(std::string_view text, std::string_view characters, Ends ends);
// The first `count`, or all when it is negative; an empty `from` is between all characters.
std::string replace_text(std::string_view text, std::string_view from, std::string_view to, int64_t count);
// At most `count` parts, all when it is negative; an empty separator cuts between all characters.
std::vector<std::string> split_text(std::string_view text, std::string_view separator, int64_t count = -1);
std::string indented(std::string_view text, int64_t spaces, EmptyLines empty);
std::string repeated(std::string_view text, int64_t count);
// `algorithm` is an OpenSSL name such as "sha256". Throws Failure if it is not available.
std::string hex_digest(const char* algorithm, std::string_view text);

extern const Regex::Limits kRegexLimits;
// Throws Failure with Go's text.
Regex regex(const std::string& pattern);

// The value, or its error as a Failure.
template <class T>
T value_of(Result<T> result) {
    if (!result) throw Failure{result.error().message()};
    return std::move(*result);
}

}  // namespace drover::templates
