// SPDX-License-Identifier: Apache-2.0
// `__man`: converts each command's help into a man page, such as drover-job-run.1. Runs at install time.
#include "base/files.h"
#include "base/strings.h"
#include "base/version.h"
#include "cli/framework/support.h"

namespace drover::cli {
namespace {

std::string roff_text(std::string_view text) {
    auto out = replace_all(text, "\\", "\\e");
    for (const auto& [plain, escaped] :
         {std::pair{"-", "\\-"}, {"'", "\\(aq"}, {"`", "\\(ga"}, {"~", "\\(ti"}, {"^", "\\(ha"}})
        out = replace_all(out, plain, escaped);
    return out.starts_with('.') ? "\\&" + out : out;
}

std::string man_page_name(std::string_view command) {
    return command.empty() ? "drover" : "drover-" + replace_all(command, " ", "-");
}

// Converts a help text to roff. The text has a usage line, paragraphs, and lists of flags or subcommands
// under headings that end with a colon.
std::string man_sections(std::string_view command) {
    enum class Part { Description, Flags, Subcommands } part = Part::Description;
    std::string out;
    std::string before_text = ".SH DESCRIPTION\n";
    for (const auto& line : split(help_of(command), '\n')) {
        const std::string_view text = trim(line);
        if (text.empty()) {
            if (before_text.empty()) before_text = part == Part::Description ? ".PP\n" : ".IP\n";
        } else if (line.starts_with("Usage: ")) {
            out += fmt::format(".SH SYNOPSIS\n{}\n", roff_text(text.substr(7)));
        } else if (line[0] != ' ' && text.ends_with(':')) {
            part = text.ends_with("ptions:") ? Part::Flags : Part::Subcommands;
            out += fmt::format(".SH {}\n", roff_text(to_upper(text.substr(0, text.size() - 1))));
        } else if (part == Part::Subcommands) {
            const size_t gap = text.find(' ');
            auto words = command.empty() ? std::vector<std::string>() : split(command, ' ');
            words.emplace_back(text.substr(0, gap));
            size_t used = 0;
            out += fmt::format(".TP\n.B {}\n{}; see \\fB{}\\fR(1).\n", roff_text(words.back()),
                               roff_text(trim(text.substr(gap))),
                               roff_text(man_page_name(resolve_command(words, used)->name)));
        } else if (part == Part::Flags && line.starts_with("  -")) {
            out += fmt::format(".TP\n\\fB{}\\fR\n", roff_text(text));
            before_text.clear();
        } else {
            out += std::exchange(before_text, "") + roff_text(text) + "\n";
        }
    }
    return out;
}

Status write_man_page(const Invocation& in, std::string_view command, std::string_view synopsis) {
    const auto name = man_page_name(command);
    // Disable hyphenation and justification, because users copy flags and paths from the page.
    auto page =
        fmt::format(".TH {} 1 \"{}\" \"drover {}\" \"drover manual\"\n.nh\n.ad l\n.SH NAME\n{} \\- {}\n{}",
                    roff_text(to_upper(name)), in.args[1], kVersion, roff_text(name), roff_text(synopsis),
                    man_sections(command));
    if (!command.empty()) {
        const size_t last = command.rfind(' ');
        size_t used = 0;
        const Command* group =
            last == command.npos ? nullptr : resolve_command(split(command.substr(0, last), ' '), used);
        page +=
            fmt::format(".SH SEE ALSO\n\\fB{}\\fR(1)\n", roff_text(man_page_name(group ? group->name : "")));
    }
    return write_file(join_path(in.args[0], name + ".1"), page, 0644);
}

Status write_man_pages(const Invocation& in) {
    DROVER_CHECK(make_dirs(in.args[0], 0755));
    for (const auto& command : commands())
        if (!command.hidden && command.alias_of.empty())
            DROVER_CHECK(write_man_page(in, command.name, command.synopsis));
    return write_man_page(in, "", "Runs workloads on a cluster of machines");
}

int man_pages(Invocation& in) {
    const auto written = write_man_pages(in);
    return written ? kExitOk : fail(in, "Error writing man pages: {}", written.error());
}

}  // namespace

std::vector<Command> man_page_commands() {
    return {
        {.name = "__man",
         .synopsis = "Writes a man page for each command",
         .usage = "<directory> <date>",
         .general = General::None,
         .args = {2, 2, "This command takes two arguments: <directory> and <date>"},
         .run = man_pages,
         .hidden = true},
    };
}

}  // namespace drover::cli
