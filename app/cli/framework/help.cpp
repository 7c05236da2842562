// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/help.h"

#include "base/strings.h"
#include "cli/framework/flags.h"
#include "cli/output/format.h"

namespace drover::cli {
namespace {

constexpr size_t kGuidedHelpWidth = 80, kCompleteHelpWidth = 90;

// A command that is missing here is listed last.
constexpr std::pair<std::string_view, std::string_view> kCommandsByTask[] = {
    {"Run services", "job status alloc deployment service var volume image fmt"},
    {"Run commands and batch work", "submit runs queue slurm gang usage"},
    {"See what is happening", "health top ui monitor eval"},
    {"Set up a cluster", "agent cluster doctor config tls setup migrate"},
    {"Operate a cluster", "node server operator plugin scaling system sim"},
    {"Control access", "login acl namespace quota admission"},
};

std::string rows_text(std::vector<const Command*> rows, std::string_view drop_prefix) {
    size_t width = 0;
    for (const auto* row : rows) width = std::max(width, row->name.size() - drop_prefix.size());
    std::sort(rows.begin(), rows.end(), [](const Command* a, const Command* b) { return a->name < b->name; });
    std::string out;
    for (const auto* row : rows) {
        auto name = row->name.substr(drop_prefix.size());
        out += fmt::format("    {:<{}}    {}\n", name, width, row->synopsis);
    }
    return out;
}

std::string alphabetical_help() {
    std::vector<const Command*> common;
    std::vector<const Command*> other;
    for (const auto& command : commands()) {
        if (command.hidden || !command.alias_of.empty() || command.name.find(' ') != std::string_view::npos)
            continue;
        (command.common ? common : other).push_back(&command);
    }
    // The two verbs everybody starts with are listed under their short names.
    static const Command run{.name = "run", .synopsis = "Submits a new or updated job"};
    static const Command stop{.name = "stop", .synopsis = "Stops a job"};
    common.push_back(&run);
    common.push_back(&stop);
    return fmt::format(
        "Usage: drover [-version] [-help] <command> [args]\n\nCommon commands:\n{}\nOther commands:\n{}",
        rows_text(common, ""), rows_text(other, ""));
}

std::string flags_help(const std::vector<Flag>& flags, size_t width) {
    std::vector<const Flag*> sorted;
    sorted.reserve(flags.size());
    for (const auto& flag : flags) sorted.push_back(&flag);
    std::sort(sorted.begin(), sorted.end(), [](const Flag* a, const Flag* b) { return a->name < b->name; });
    std::string out;
    for (const auto* flag : sorted) {
        std::string_view value;
        switch (flag->kind) {
            case FlagKind::Bool:
                break;
            case FlagKind::Int:
                value = " <number>";
                break;
            case FlagKind::Duration:
                value = " <duration>";
                break;
            case FlagKind::Map:
                value = " <key=value>";
                break;
            case FlagKind::Text:
            case FlagKind::List:
                value = " <value>";
                break;
        }
        std::string help(flag->help);
        if (!flag->default_value.empty()) help += fmt::format(" Default: {}.", flag->default_value);
        if (flag->kind == FlagKind::List || flag->kind == FlagKind::Map) help += " Can be repeated.";
        out += fmt::format("\n  -{}{}\n{}\n", flag->name, value, wrap_text(help, 4, width));
    }
    return out;
}

// Wraps each synopsis beside its name.
std::string guided_rows(const std::vector<const Command*>& rows, size_t dropped_prefix, size_t name_width) {
    std::string out;
    for (const auto* row : rows) {
        const size_t indent = name_width + 4;
        out += fmt::format("  {:<{}}  {}\n", row->name.substr(dropped_prefix), name_width,
                           wrap_text(row->synopsis, indent, kGuidedHelpWidth).substr(indent));
    }
    return out;
}

size_t longest_name(const std::vector<const Command*>& rows) {
    size_t width = 0;
    for (const auto* row : rows) width = std::max(width, row->name.size());
    return width;
}

std::vector<const Command*> subcommands(std::string_view prefix) {
    std::vector<const Command*> rows;
    for (const auto& command : commands())
        if (command.name.starts_with(prefix) && command.alias_of.empty() &&
            !command.name.substr(prefix.size()).contains(' '))
            rows.push_back(&command);
    std::ranges::sort(rows, {}, &Command::name);
    return rows;
}

std::string help_by_task() {
    auto rest = subcommands("");
    std::erase_if(rest, std::mem_fn(&Command::hidden));
    const size_t width = longest_name(rest);
    std::string out = R"(Usage: drover <command> [options] [args]

To begin:
  drover agent -dev                  # as root; then, in another terminal:
  drover job init
  drover job run example.nomad.hcl
)";
    for (const auto& [task, names] : kCommandsByTask) {
        std::vector<const Command*> rows;
        for (const auto& name : split(names, ' '))
            if (const auto found = std::ranges::find(rest, name, &Command::name); found != rest.end()) {
                rows.push_back(*found);
                rest.erase(found);
            }
        out += fmt::format("\n{}:\n{}", task, guided_rows(rows, 0, width));
    }
    return fmt::format("{}\nOther:\n{}\nFor examples and options, run: drover help <command>\n", out,
                       guided_rows(rest, 0, width));
}

// Returns the command's examples or, for a group, the first example of its first subcommands.
std::string examples_help(const Command& command) {
    constexpr size_t kGroupExamplesMax = 4;
    std::string out;
    std::vector<const Command*> seen;
    for (const auto& [purpose, line] : command_examples()) {
        size_t used = 0;
        const auto* subject = resolve_command(split(line, ' '), used);
        const bool is_of_group = !command.run &&
                                 subject->name.starts_with(fmt::format("{} ", command.name)) &&
                                 seen.size() < kGroupExamplesMax && !std::ranges::contains(seen, subject);
        if (subject->name != command.name && !is_of_group) continue;
        seen.push_back(subject);
        out += fmt::format("  # {}\n  drover {}\n", purpose, line);
    }
    return out.empty() ? "" : "\nExamples:\n" + out;
}

}  // namespace

std::string main_help(HelpLayout layout) {
    return layout == HelpLayout::Guided ? help_by_task() : alphabetical_help();
}

std::string group_help(const Command& group, HelpLayout layout) {
    const auto prefix = fmt::format("{} ", group.name);
    const auto rows = subcommands(prefix);
    const bool guided = layout == HelpLayout::Guided;
    return fmt::format("Usage: drover {} <subcommand> [options] [args]\n\n{}.\n{}\nSubcommands:\n{}",
                       group.name,
                       wrap_text(group.synopsis, 2, guided ? kGuidedHelpWidth - 1 : kCompleteHelpWidth),
                       guided ? examples_help(group) : "",
                       guided ? guided_rows(rows, prefix.size(), longest_name(rows) - prefix.size())
                              : rows_text(rows, prefix));
}

std::string command_help(const Command& command, HelpLayout layout) {
    const bool guided = layout == HelpLayout::Guided;
    const size_t width = guided ? kGuidedHelpWidth : kCompleteHelpWidth;
    const bool has_general = command.general == General::Api;
    auto out = fmt::format("Usage: drover {}{}{}\n\n{}\n", command.name, command.usage.empty() ? "" : " ",
                           command.usage, wrap_text(fmt::format("{}.", command.synopsis), 2, width));
    if (guided) out += examples_help(command);
    if (!command.description.empty()) out += fmt::format("\n{}\n", wrap_text(command.description, 2, width));
    if (has_general && !guided) out += "\nGeneral Options:\n" + flags_help(general_flags(), width);
    if (!command.flags.empty()) {
        auto words = split(command.name, ' ');
        for (auto& word : words)
            word[0] = static_cast<char>(std::toupper(static_cast<unsigned char>(word[0])));
        out += fmt::format("\n{} Options:\n{}", join(words, " "), flags_help(command.flags, width));
    }
    if (has_general && guided)
        out += "\nFor -address, -namespace, -token and TLS, run: drover help options\n";
    return out;
}

std::string short_usage(const Command& command) {
    const auto examples = examples_help(command);
    return fmt::format("\n{}\n{}\n", trim(fmt::format("Usage: drover {} {}", command.name, command.usage)),
                       examples);
}

std::string general_options_help() {
    return "Options of all commands that connect to a cluster:\n" +
           flags_help(general_flags(), kGuidedHelpWidth);
}

}  // namespace drover::cli
