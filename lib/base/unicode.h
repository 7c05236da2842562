// SPDX-License-Identifier: Apache-2.0
// UTF-8 and locale-independent Unicode character classes, for HCL and templates.
#pragma once
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace drover {

// A decoded code point and the length of its encoding in bytes. The length is 0 for invalid UTF-8.
struct CodePoint {
    uint32_t value = 0;
    size_t length = 0;
};
CodePoint decode_utf8(std::string_view text, size_t at);
// Like decode_utf8(), but yields U+FFFD for each invalid byte, as Go does.
CodePoint next_code_point(std::string_view text, size_t at);
void append_utf8(std::string& out, uint32_t code_point);
bool is_valid_utf8(std::string_view text);

// Simple case mapping, one code point at a time.
uint32_t upper_case(uint32_t code_point);
uint32_t lower_case(uint32_t code_point);
std::string unicode_upper(std::string_view text);
std::string unicode_lower(std::string_view text);

bool is_letter(uint32_t code_point);
bool is_digit(uint32_t code_point);
bool is_white_space(uint32_t code_point);
// True for letters, marks, numbers, punctuation, symbols and the ASCII space.
bool is_printable(uint32_t code_point);

}  // namespace drover
