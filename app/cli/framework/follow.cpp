// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/follow.h"

#include "cli/output/format.h"

namespace drover::cli {

void BlockPrinter::print(std::string_view untrusted_text) {
    const std::string block = for_terminal(untrusted_text);
    if (!io_.columns) return io_.out(fmt::format("{}{}\n", separator_, block));
    std::string text;
    // Erase the previous block. Its rows are counted at the current width, since the window may have been
    // resized.
    if (!last_.empty())
        for (size_t i = terminal_rows(last_, io_.columns()); i > 0; --i) text += "\033[1A\033[2K";
    io_.out(text + block + "\n");
    last_ = block;
}

void BlockPrinter::note(std::string_view text) {
    io_.line(fmt::format("\n{}{}", text, io_.columns ? "\n" : ""));
    last_.clear();
}

}  // namespace drover::cli
