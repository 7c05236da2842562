// SPDX-License-Identifier: Apache-2.0
// Number parsing for code that the shim uses. It cannot call strtol: the headers of glibc 2.38 and later
// redirect that to a symbol which musl lacks.
#pragma once
#include <charconv>
#include <cstring>

namespace drover::sys {

// Parses the decimal number that follows any leading white space. Returns 0 if there is none or it is out of
// range.
template <typename Integer>
Integer leading_decimal(const char* text) {
    text += std::strspn(text, " \t\n");
    Integer value = 0;
    std::from_chars(text, text + std::strlen(text), value);
    return value;
}

}  // namespace drover::sys
