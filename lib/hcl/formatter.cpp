// SPDX-License-Identifier: Apache-2.0
#include "hcl/formatter.h"

#include <algorithm>
#include <span>
#include <vector>

#include "hcl/limits.h"
#include "hcl/parser.h"
#include "hcl/source_tokens.h"

namespace drover::hcl {
namespace {

using TokenSpan = std::span<const SourceToken>;

// A line split into the columns that are aligned across adjacent lines: `name`, `= value`, `# comment`.
struct FormattedLine {
    std::string front, value, comment;
    std::string_view end;
};

int bracket_step(const SourceToken& token) {
    if (token.kind == Tok::OpenBrace || token.kind == Tok::OpenBracket || token.kind == Tok::OpenParen)
        return 1;
    return token.kind == Tok::CloseBrace || token.kind == Tok::CloseBracket || token.kind == Tok::CloseParen
               ? -1
               : 0;
}

int brackets_left_open(TokenSpan tokens) {
    int open = 0;
    for (const auto& token : tokens) open += bracket_step(token);
    return open;
}

bool ends_operand(const SourceToken& token) {
    return token.kind == Tok::Identifier || token.kind == Tok::Number || token.kind == Tok::Quote ||
           bracket_step(token) < 0;
}

// True if a space precedes tokens[at]. Requires at > 0.
bool space_before(TokenSpan tokens, size_t at) {
    const SourceToken &left = tokens[at - 1], &right = tokens[at];
    const SourceToken earlier = at > 1 ? tokens[at - 2] : SourceToken{};
    const auto either = [&](Tok kind) { return left.kind == kind || right.kind == kind; };
    if (right.comment == CommentStyle::Line) return true;
    if (left.kind == Tok::Dot && right.kind == Tok::Number && earlier.kind == Tok::Number)
        return true;  // keep the space in `list.0. 1`, or the two indexes would parse as the number 0.1
    if (either(Tok::Dot) || either(Tok::DoubleColon)) return false;
    if (right.kind == Tok::Comma || right.kind == Tok::Ellipsis) return false;
    if (left.kind == Tok::Comma) return true;
    if (right.kind == Tok::OpenParen && left.kind == Tok::Identifier) return false;
    if (right.kind == Tok::OpenBracket && ends_operand(left))
        // Put a space before the bracket in `for x in [1]`, but not in an index such as `list[1]`.
        return left.text == "in" && earlier.kind == Tok::Identifier;
    if (left.kind == Tok::Bang) return false;
    if (left.kind == Tok::Minus) return ends_operand(earlier);  // no space after a unary minus
    if (left.kind == Tok::OpenBrace || right.kind == Tok::CloseBrace)
        return left.kind != Tok::OpenBrace || right.kind != Tok::CloseBrace;
    return bracket_step(left) <= 0 && bracket_step(right) >= 0;
}

std::string join_tokens(TokenSpan tokens) {
    std::string text;
    for (size_t at = 0; at < tokens.size(); ++at) {
        if (at > 0 && space_before(tokens, at)) text += ' ';
        text += tokens[at].text;
    }
    return text;
}

// Tracks indentation. A line that leaves any number of brackets open indents the following lines by one
// level.
class Indentation {
 public:
    size_t of_line(int opened) {
        while (opened < 0 && !open_.empty()) {
            const int closed = std::min(-opened, open_.back());
            opened += closed;
            if ((open_.back() -= closed) == 0) open_.pop_back();
        }
        const size_t spaces = 2 * open_.size();
        if (opened > 0) open_.push_back(opened);
        return spaces;
    }

 private:
    std::vector<int> open_;  // the number of unclosed brackets at each indentation level
};

FormattedLine split_columns(TokenSpan tokens, size_t indent) {
    FormattedLine line;
    if (tokens.empty()) return line;
    if (tokens.size() > 1 && tokens.back().comment == CommentStyle::Line) {
        line.comment = tokens.back().text;
        tokens = tokens.first(tokens.size() - 1);
    }
    const auto assign = std::find_if(tokens.begin() + 1, tokens.end(),
                                     [](const SourceToken& token) { return token.kind == Tok::Assign; });
    // A multi-line value is not aligned.
    if (const TokenSpan value(assign, tokens.end()); !value.empty() && brackets_left_open(value) == 0) {
        line.value = join_tokens(value);
        tokens = tokens.first(tokens.size() - value.size());
    }
    line.front = std::string(indent, ' ') + join_tokens(tokens);
    return line;
}

size_t last_line_width(std::string_view text) {
    Scanner counter(text, "", {.byte = 1});  // offset 1 disables byte order mark detection
    counter.advance(text.size());
    return counter.pos().column - 1;
}

// Appends one column (the value or the comment) to each line's `front`, with spaces that align it across
// consecutive lines. Returns false if the alignment needs more than `padding_left` spaces in total.
bool append_column(std::vector<FormattedLine>& lines, std::string FormattedLine::*column,
                   size_t& padding_left) {
    for (size_t first = 0; first < lines.size();) {
        size_t end = first, width = 0;
        for (; end < lines.size() && !(lines[end].*column).empty(); ++end)
            width = std::max(width, last_line_width(lines[end].front));
        for (; first < end; ++first) {
            FormattedLine& line = lines[first];
            const size_t blanks = width - last_line_width(line.front) + 1;
            if (blanks > padding_left) return false;
            padding_left -= blanks;
            line.front.append(blanks, ' ').append(line.*column);
        }
        ++first;
    }
    return true;
}

Result<std::string> format_tokens(TokenSpan tokens) {
    const Error too_wide =
        make_error(Code::ResourceExhausted, "the formatted file exceeds {} bytes", kSourceBytesMax);
    // Limit the total padding, because aligning many short names with one very long name makes the output
    // quadratic.
    size_t padding_left = kSourceBytesMax;
    std::vector<FormattedLine> lines;
    Indentation indentation;
    while (!tokens.empty()) {
        const auto end = std::find_if(tokens.begin(), tokens.end(),
                                      [](const SourceToken& token) { return token.kind == Tok::Newline; });
        const TokenSpan own(tokens.begin(), end);
        const size_t indent = own.empty() ? 0 : indentation.of_line(brackets_left_open(own));
        if (indent > padding_left) return too_wide;
        padding_left -= indent;
        lines.push_back(split_columns(own, indent));
        if (end == tokens.end()) break;
        lines.back().end = end->text;
        tokens = tokens.subspan(own.size() + 1);
    }
    if (!append_column(lines, &FormattedLine::value, padding_left) ||
        !append_column(lines, &FormattedLine::comment, padding_left))
        return too_wide;
    std::string text;
    for (const auto& line : lines) text.append(line.front).append(line.end);
    if (text.size() > kSourceBytesMax) return too_wide;
    return text;
}

}  // namespace

Result<std::string> format_source(std::string_view text, const std::string& filename) {
    Diagnostics diagnostics;
    const File file = parse_native(text, filename, diagnostics);
    if (diagnostics.has_errors()) {
        std::string message;
        for (const auto& one : diagnostics)
            message += (message.empty() ? "" : "\n") + one.terminal_text(file.source);
        return Error(Code::InvalidArgument, message);
    }
    DROVER_TRY(const auto tokens, source_tokens(text).context(filename));
    DROVER_TRY(auto result, format_tokens(tokens).context(filename));
    if (text.starts_with("\xEF\xBB\xBF")) result.insert(0, text.substr(0, 3));
    if (const auto again = source_tokens(result); !again || *again != tokens)
        return make_error(Code::Internal,
                          "{}: formatting would change more than whitespace; this is a bug in drover",
                          filename);
    return result;
}

}  // namespace drover::hcl
