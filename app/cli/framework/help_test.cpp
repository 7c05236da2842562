// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/help.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "cli/framework/flags.h"
#include "cli/testing/console.h"

namespace drover::cli {
namespace {

std::string terminal_screen(const std::vector<std::string>& line, int expected_code = 0) {
    testing::Console console;
    console.streams.out_is_terminal = console.streams.err_is_terminal = true;
    EXPECT_EQ(run_command_line(line, console.streams), expected_code) << console.both;
    return console.both;
}

TEST(Help, EveryExampleIsAValidCommandLine) {
    for (const auto& [purpose, line] : command_examples()) {
        const auto words = split(line, ' ');
        size_t used = 0;
        const auto* command = resolve_command(words, used);
        ASSERT_TRUE(command && (command->run || command->run_raw)) << line;
        if (command->run_raw) continue;
        testing::Console console;
        Invocation in(*command, console.streams);
        bool help = false;
        EXPECT_TRUE(FlagParser::parse({words.begin() + static_cast<ptrdiff_t>(used), words.end()}, in, help))
            << line;
        EXPECT_TRUE(in.args.size() >= command->args.min && in.args.size() <= command->args.max) << line;
    }
}

TEST(Help, BeginsWithExamplesAndFitsATerminal) {
    const auto logs = terminal_screen({"help", "job", "logs"});
    EXPECT_EQ(logs, terminal_screen({"job", "logs", "-help"}));
    EXPECT_LT(logs.find("drover job logs -f -n 20 web"), logs.find("Job Logs Options"));
    EXPECT_FALSE(logs.contains("-tls-skip-verify"));
    EXPECT_TRUE(help_of("job logs").contains("-tls-skip-verify"));
    EXPECT_TRUE(terminal_screen({"help", "options"}).contains("-tls-skip-verify"));
    for (const auto& command : commands()) {
        if (!command.alias_of.empty()) continue;
        for (const auto& line :
             split(terminal_screen(split(fmt::format("help {}", command.name), ' ')), '\n'))
            EXPECT_TRUE(line.size() <= 80 || line.starts_with("Usage:")) << command.name << ": " << line;
    }
}

TEST(Help, ListsEveryCommandByTask) {
    const auto text = terminal_screen({"help"});
    EXPECT_LT(text.find("\n  health "), text.find("Other:"));
    for (const auto& command : commands())
        if (!command.hidden && command.alias_of.empty() && !command.name.contains(' '))
            EXPECT_TRUE(text.contains(fmt::format("\n  {} ", command.name))) << command.name;
}

TEST(Help, AnUnknownWordGetsASuggestionInPlaceOfTheList) {
    EXPECT_EQ(terminal_screen({"node", "ls"}, 1),
              "Unknown command \"node ls\". Did you mean \"node status\"?\nTo list the commands, run: drover "
              "help node\n");
    EXPECT_FALSE(terminal_screen({"job", "logs", "-x", "web"}, 1).contains("Did you mean"));
}

}  // namespace
}  // namespace drover::cli
