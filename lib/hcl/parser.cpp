// SPDX-License-Identifier: Apache-2.0
// The entry points of parsing native syntax and of choosing between it and JSON.
#include "hcl/parser.h"

#include <fmt/format.h>

#include "base/strings.h"
#include "base/text_file.h"
#include "hcl/json_parser.h"
#include "hcl/limits.h"
#include "hcl/native_parser.h"

namespace drover::hcl {

namespace {

bool is_unreadable(std::string_view text, const std::string& filename, Diagnostics& diagnostics) {
    if (!utf8_content(text)) {
        diagnostics.error("Invalid character encoding", "The file is encoded in UTF-16. Save it as UTF-8.",
                          Range{filename, {}, {}});
        return true;
    }
    if (text.size() <= kSourceBytesMax) return false;
    diagnostics.error("Source too large",
                      fmt::format("The source has {} bytes; the limit is {}.", text.size(), kSourceBytesMax),
                      Range{filename, {}, {}});
    return true;
}

// How the lines of a file end is no part of the texts in it.
std::string with_plain_line_ends(std::string_view text) {
    return replace_all(text, "\r\n", "\n");
}

BodyPtr empty_body(const std::string& filename) {
    auto body = std::make_shared<NativeBody>();
    body->end_range.filename = filename;
    return body;
}

}  // namespace

File parse_native(std::string_view text, const std::string& filename, Diagnostics& diagnostics) {
    File file{empty_body(filename), with_plain_line_ends(text), filename};
    if (is_unreadable(text, filename, diagnostics)) return file;
    file.body = NativeParser(file.source, filename, diagnostics).parse_file();
    return file;
}

File parse_json(std::string_view text, const std::string& filename, Diagnostics& diagnostics, JsonStrings strings) {
    File file{empty_body(filename), std::string(text), filename};
    if (is_unreadable(text, filename, diagnostics)) return file;
    if (BodyPtr body = parse_json_body(file.source, filename, diagnostics, strings)) file.body = std::move(body);
    return file;
}

bool looks_like_json(std::string_view text) {
    size_t first = text.find_first_not_of(" \t\r\n", text.starts_with("\xEF\xBB\xBF") ? 3 : 0);
    return first != std::string_view::npos && text[first] == '{';
}

File parse_hcl1(std::string_view text, const std::string& filename, Diagnostics& diagnostics) {
    File file{empty_body(filename), with_plain_line_ends(text), filename};
    if (is_unreadable(text, filename, diagnostics)) return file;
    if (!looks_like_json(text)) {
        file.body = NativeParser(file.source, filename, diagnostics, {}, Dialect::Hcl1).parse_file();
    } else if (BodyPtr body = parse_json_body(file.source, filename, diagnostics, JsonStrings::Hcl1)) {
        file.body = std::move(body);
    }
    return file;
}

File parse(std::string_view text, const std::string& filename, Diagnostics& diagnostics) {
    return looks_like_json(text) ? parse_json(text, filename, diagnostics)
                                 : parse_native(text, filename, diagnostics);
}

ExpressionPtr parse_expression(std::string_view text, const std::string& filename, Diagnostics& diagnostics,
                               Pos start) {
    if (is_unreadable(text, filename, diagnostics)) return nullptr;
    return NativeParser(text, filename, diagnostics, start).parse_whole_expression();
}

ExpressionPtr parse_template(std::string_view text, const std::string& filename, Diagnostics& diagnostics,
                             Pos start) {
    if (is_unreadable(text, filename, diagnostics)) return nullptr;
    return NativeParser(text, filename, diagnostics, start).parse_whole_template();
}

bool is_identifier(std::string_view text) {
    if (text.empty()) return false;
    Scanner scanner(text, {}, {});
    return scanner.next().kind == Tok::Identifier && scanner.at_end();
}

}  // namespace drover::hcl
