// SPDX-License-Identifier: Apache-2.0
#include "cli/output/terminal_table.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::cli {

std::string terminal_table(std::vector<Row> rows, size_t width,
                           std::initializer_list<std::string_view> optional_columns,
                           const std::vector<std::string>& notes) {
    constexpr size_t kNoteIndent = 4;
    const auto wraps = [&](const std::string& line) { return terminal_rows(line, width) > 1; };
    auto lines = split(table(rows), '\n');
    for (const auto name : optional_columns) {
        if (std::ranges::none_of(lines, wraps)) break;
        const auto column = std::ranges::find(rows.front(), name) - rows.front().begin();
        for (auto& row : rows)
            if (column < std::ssize(row)) row.erase(row.begin() + column);
        lines = split(table(rows), '\n');
    }
    for (size_t i = 0; i < notes.size(); ++i)
        if (!notes[i].empty()) lines.at(i + 1) += "\n" + wrap_text(notes[i], kNoteIndent, width);
    return join(lines, "\n");
}

}  // namespace drover::cli
