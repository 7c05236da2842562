// SPDX-License-Identifier: Apache-2.0
// Generates docs/reference/cli.md from the command table, and checks that the page is current and complete.
#include <gtest/gtest.h>
#include <re2/re2.h>

#include <set>

#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/flags.h"

namespace drover::cli {
namespace {

constexpr const char* kReferencePath = "docs/reference/cli.md";
constexpr const char* kRegenerate = "DROVER_GOLDEN_REWRITE=1 ctest --preset release -R cli_golden";

constexpr std::string_view kReferenceIntroduction = R"(
`drover COMMAND -help` prints the same information as this page.

Write flags as `-name value` or `-name=value`, with one or two dashes, before or after the arguments; `--` ends them.
A boolean flag is `-name` or `-name=false`. Durations look like `30s` or `1h30m`. Unless stated otherwise, a command
exits with 0 on success and 1 on failure; one that monitors an evaluation exits with 2 if placement fails.
)";

std::string markdown(std::string_view help) {
    std::string text(help);
    // Put backticks around 'quoted commands', shell lines, and words that Markdown would interpret.
    RE2::GlobalReplace(&text, R"(\B'([^']+)'\B|(source <\(.*|drover completion fish.*|\S*[<*$]\S*[^\s.,]))",
                       "`\\1\\2`");
    RE2::GlobalReplace(&text, R"(docs/(\S+\.md))", "[\\1](../\\1)");
    return text;
}

std::string_view flag_type(FlagKind kind) {
    switch (kind) {
        case FlagKind::Bool:
            return "bool";
        case FlagKind::Text:
            return "string";
        case FlagKind::Int:
            return "integer";
        case FlagKind::Duration:
            return "duration";
        case FlagKind::List:
            return "string, repeatable";
        case FlagKind::Map:
            return "key=value, repeatable";
    }
    return "";
}

// Splits a flag's help into its description and its default.
std::pair<std::string, std::string> describe_flag(const Flag& flag) {
    std::string description(flag.help), fallback = flag.kind == FlagKind::Bool ? "`false`" : "none";
    if (RE2::FullMatch(std::string(flag.help), R"((.*?) ?Default: (.*)\.)", &description, &fallback)) {
        EXPECT_EQ(flag.default_value, "") << "-" << flag.name << " states its default twice";
    }
    return {description,
            flag.default_value.empty() ? markdown(fallback) : fmt::format("`{}`", flag.default_value)};
}

std::string flag_table(std::vector<Flag> flags) {
    if (flags.empty()) return "";
    std::ranges::sort(flags, {}, &Flag::name);
    std::string out = "\n| Flag | Type | Default | Description |\n|---|---|---|---|\n";
    for (const auto& flag : flags) {
        const auto [description, fallback] = describe_flag(flag);
        out += fmt::format("| `-{}` | {} | {} | {} |\n", flag.name, flag_type(flag.kind), fallback,
                           replace_all(markdown(description), "|", "\\|"));
    }
    return out;
}

bool is_top_level(const Command& command) {
    return command.name.find(' ') == std::string_view::npos;
}

std::string command_section(const Command& command) {
    auto out =
        fmt::format("\n{} {}\n\n{}.", is_top_level(command) ? "##" : "###", command.name, command.synopsis);
    if (!command.run && !command.run_raw) return is_top_level(command) ? out + "\n" : "";
    if (command.general == General::Api) out += " Accepts the [general options](#general-options).";
    for (const auto& alias : commands())
        if (alias.alias_of == command.name) out += fmt::format(" Alias: `drover {}`.", alias.name);
    out +=
        fmt::format("\n\n    drover {}{}{}\n", command.name, command.usage.empty() ? "" : " ", command.usage);
    if (!command.description.empty()) out += "\n" + markdown(command.description) + "\n";
    return out + flag_table(command.flags);
}

std::string reference_page() {
    auto sorted = commands();
    std::ranges::sort(sorted, {}, &Command::name);
    std::string index = "\n| Command | Purpose |\n|---|---|\n", sections;
    for (const auto& command : sorted) {
        if (command.hidden || !command.alias_of.empty()) continue;
        if (is_top_level(command))
            index += fmt::format("| [{0}](#{0}) | {1} |\n", command.name, command.synopsis);
        sections += command_section(command);
    }
    return fmt::format(
        "# CLI reference\n\n<!-- Generated from the command table: {} -->\n{}{}\n"
        "## General options\n\nCommands that connect to an agent accept these flags.\n{}{}",
        kRegenerate, kReferenceIntroduction, index, flag_table(general_flags()), sections);
}

TEST(Reference, PageIsCurrent) {
    const auto page = reference_page();
    if (std::getenv("DROVER_GOLDEN_REWRITE")) {
        ASSERT_TRUE(write_file(kReferencePath, page, 0644));
    }
    EXPECT_TRUE(read_file(kReferencePath).value_or("") == page)
        << kReferencePath << " is stale; run " << kRegenerate;
}

TEST(Reference, EveryCommandAndFlagIsDescribed) {
    const auto check = [](std::string_view owner, const std::vector<Flag>& flags) {
        for (const auto& flag : flags)
            EXPECT_TRUE(RE2::FullMatch(describe_flag(flag).first, R"([A-Z]\S* .+\.)"))
                << owner << " -" << flag.name << " needs a description that ends with a period";
    };
    check("general option", general_flags());
    for (const auto& command : commands()) {
        if (!command.alias_of.empty()) continue;
        EXPECT_TRUE(RE2::FullMatch(std::string(command.synopsis), R"([A-Z]\S* .*[^.])"))
            << command.name << " needs a synopsis without a final period";
        check(command.name, command.flags);
    }
}

TEST(Reference, UsageBracketsOptionalArguments) {
    for (const auto& command : commands()) {
        if (command.args.min == command.args.max) continue;
        EXPECT_TRUE(RE2::PartialMatch(std::string(command.usage), R"(\[<|\.\.\.)"))
            << command.name << " has optional arguments, but its usage is " << command.usage;
    }
}

TEST(Reference, EveryCommandIsDefinedOnceAndHasItsGroup) {
    std::set<std::string_view> names;
    for (const auto& command : commands()) EXPECT_TRUE(names.insert(command.name).second) << command.name;
    for (const auto name : names) EXPECT_TRUE(names.contains(name.substr(0, name.rfind(' ')))) << name;
}

}  // namespace
}  // namespace drover::cli
