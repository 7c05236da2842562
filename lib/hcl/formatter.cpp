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

using WordSpan = std::span<const SourceWord>;

// One line in the columns that are aligned with those of its neighbours: `name`, `= value`, `# comment`.
struct LaidLine {
    std::string front, value, comment;
    std::string_view end;
};

int bracket_step(const SourceWord& word) {
    if (word.kind == Tok::OpenBrace || word.kind == Tok::OpenBracket || word.kind == Tok::OpenParen) return 1;
    return word.kind == Tok::CloseBrace || word.kind == Tok::CloseBracket || word.kind == Tok::CloseParen ? -1
                                                                                                          : 0;
}

int brackets_left_open(WordSpan words) {
    int open = 0;
    for (const auto& word : words) open += bracket_step(word);
    return open;
}

bool ends_operand(const SourceWord& word) {
    return word.kind == Tok::Identifier || word.kind == Tok::Number || word.kind == Tok::Quote ||
           bracket_step(word) < 0;
}

// Whether a space stands before words[at], which is not the first.
bool space_before(WordSpan words, size_t at) {
    const SourceWord &left = words[at - 1], &right = words[at];
    const SourceWord earlier = at > 1 ? words[at - 2] : SourceWord{};
    const auto either = [&](Tok kind) { return left.kind == kind || right.kind == kind; };
    if (right.remark == Remark::ToLineEnd) return true;
    if (left.kind == Tok::Dot && right.kind == Tok::Number && earlier.kind == Tok::Number)
        return true;  // `list.0. 1` must not get the number 0.1
    if (either(Tok::Dot) || either(Tok::DoubleColon)) return false;
    if (right.kind == Tok::Comma || right.kind == Tok::Ellipsis) return false;
    if (left.kind == Tok::Comma) return true;
    if (right.kind == Tok::OpenParen && left.kind == Tok::Identifier) return false;
    if (right.kind == Tok::OpenBracket && ends_operand(left))
        return left.text == "in" && earlier.kind == Tok::Identifier;  // for x in [1], but list[1]
    if (left.kind == Tok::Bang) return false;
    if (left.kind == Tok::Minus) return ends_operand(earlier);  // else it is a sign
    if (left.kind == Tok::OpenBrace || right.kind == Tok::CloseBrace)
        return left.kind != Tok::OpenBrace || right.kind != Tok::CloseBrace;
    return bracket_step(left) <= 0 && bracket_step(right) >= 0;
}

std::string spaced_words(WordSpan words) {
    std::string text;
    for (size_t at = 0; at < words.size(); ++at) {
        if (at > 0 && space_before(words, at)) text += ' ';
        text += words[at].text;
    }
    return text;
}

// However many brackets a line leaves open, what follows stands one level deeper.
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
    std::vector<int> open_;  // by level
};

LaidLine split_columns(WordSpan words, size_t indent) {
    LaidLine line;
    if (words.empty()) return line;
    if (words.size() > 1 && words.back().remark == Remark::ToLineEnd) {
        line.comment = words.back().text;
        words = words.first(words.size() - 1);
    }
    const auto assign = std::find_if(words.begin() + 1, words.end(),
                                     [](const SourceWord& word) { return word.kind == Tok::Assign; });
    // A value that goes on in the next lines is aligned with nothing.
    if (const WordSpan value(assign, words.end()); !value.empty() && brackets_left_open(value) == 0) {
        line.value = spaced_words(value);
        words = words.first(words.size() - value.size());
    }
    line.front = std::string(indent, ' ') + spaced_words(words);
    return line;
}

size_t last_line_width(std::string_view text) {
    Scanner counter(text, "", {.byte = 1});  // not at 0: nothing here is a byte order mark
    counter.advance(text.size());
    return counter.pos().column - 1;
}

// Appends a column to `front`, at the same place in each run of lines that have it. False: `room` is used up.
bool append_column(std::vector<LaidLine>& lines, std::string LaidLine::*column, size_t& room) {
    for (size_t first = 0; first < lines.size();) {
        size_t end = first, width = 0;
        for (; end < lines.size() && !(lines[end].*column).empty(); ++end)
            width = std::max(width, last_line_width(lines[end].front));
        for (; first < end; ++first) {
            LaidLine& line = lines[first];
            const size_t blanks = width - last_line_width(line.front) + 1;
            if (blanks > room) return false;
            room -= blanks;
            line.front.append(blanks, ' ').append(line.*column);
        }
        ++first;
    }
    return true;
}

Result<std::string> laid_out_words(WordSpan words) {
    const Error too_wide =
        make_error(Code::ResourceExhausted, "laid out it has more than {} bytes", kSourceBytesMax);
    size_t room = kSourceBytesMax;  // for blanks: one long name above many short ones asks for any number
    std::vector<LaidLine> lines;
    Indentation indentation;
    while (!words.empty()) {
        const auto end = std::find_if(words.begin(), words.end(),
                                      [](const SourceWord& word) { return word.kind == Tok::Newline; });
        const WordSpan own(words.begin(), end);
        const size_t indent = own.empty() ? 0 : indentation.of_line(brackets_left_open(own));
        if (indent > room) return too_wide;
        room -= indent;
        lines.push_back(split_columns(own, indent));
        if (end == words.end()) break;
        lines.back().end = end->text;
        words = words.subspan(own.size() + 1);
    }
    if (!append_column(lines, &LaidLine::value, room) || !append_column(lines, &LaidLine::comment, room))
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
        std::string said;
        for (const auto& one : diagnostics)
            said += (said.empty() ? "" : "\n") + one.terminal_text(file.source);
        return Error(Code::InvalidArgument, said);
    }
    DROVER_TRY(const auto words, source_words(text).context(filename));
    DROVER_TRY(auto result, laid_out_words(words).context(filename));
    if (text.starts_with("\xEF\xBB\xBF")) result.insert(0, text.substr(0, 3));
    if (const auto again = source_words(result); !again || *again != words)
        return make_error(Code::Internal,
                          "{}: laying it out would change more than blanks; this is a bug of drover's",
                          filename);
    return result;
}

}  // namespace drover::hcl
