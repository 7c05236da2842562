// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/command.h"

#include <unistd.h>

#include <iostream>

#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/error_text.h"
#include "cli/framework/exec_terminal.h"
#include "cli/framework/flags.h"
#include "cli/framework/help.h"
#include "cli/framework/profile.h"
#include "cli/framework/support.h"
#include "cli/output/format.h"

namespace drover::cli {
namespace {

bool env_set(const char* name) {
    const char* value = std::getenv(name);
    return value && *value;
}

void print_problem(const Streams& streams, std::string_view text, const Error* cause, const char* colour) {
    const auto shown =
        streams.err_is_terminal ? error_for_terminal(text, cause, profile_address()) : std::string(text);
    streams.err(for_terminal(streams.err_colour ? paint(shown, colour) : shown) + "\n");
}

bool is_group(const Command& command) {
    return !command.run && !command.run_raw;
}

// The row whose name is the longest prefix of the words; `used` is how many words it took.
const Command* find_command(const std::vector<std::string>& argv, size_t& used) {
    const Command* best = nullptr;
    used = 0;
    for (const auto& command : commands()) {
        auto words = split(command.name, ' ');
        if (words.size() <= used || words.size() > argv.size()) continue;
        if (!std::equal(words.begin(), words.end(), argv.begin())) continue;
        best = &command;
        used = words.size();
    }
    return best;
}

const Command* resolve_alias(const Command* command) {
    if (!command || command->alias_of.empty()) return command;
    for (const auto& other : commands())
        if (other.name == command->alias_of) return &other;
    return nullptr;
}

// What stands below the help: a word that is none of the names after `prefix`, and what may have been meant.
std::string unknown_word(std::string_view word, std::string_view prefix) {
    std::vector<std::string> known;
    for (const auto& command : commands())
        if (!command.hidden && starts_with(command.name, prefix) &&
            command.name.substr(prefix.size()).find(' ') == std::string_view::npos)
            known.emplace_back(command.name.substr(prefix.size()));
    auto close = closest(word, known);
    constexpr std::pair<std::string_view, std::string_view> kSynonyms[] = {
        {"list", "status"},     {"ls", "status"},      {"ls", "list"},     {"ps", "status"},
        {"describe", "status"}, {"get", "status"},     {"delete", "stop"}, {"delete", "purge"},
        {"rm", "stop"},         {"rm", "delete"},      {"kill", "stop"},   {"apply", "run"},
        {"deploy", "run"},      {"rollback", "revert"}};
    for (const auto& [typed, meant] : kSynonyms)
        if (word == typed && std::ranges::count(known, meant) > 0) close = std::string(meant);
    if (size_t used = 0; prefix.empty() && find_command({"job", std::string(word)}, used) && used == 2)
        close = fmt::format("job {}", word);
    return fmt::format("Unknown command \"{}{}\".{}", prefix, word,
                       close ? fmt::format(" Did you mean \"{}{}\"?", prefix, *close) : "");
}

bool is_help(const std::string& word) {
    return word == "-h" || word == "-help" || word == "--help";
}

// Prints an unknown word below the list of commands or, on a terminal, in place of it.
void refuse_unknown(const Streams& streams, const std::string& list, const std::string& word,
                    std::string_view prefix) {
    if (streams.err_is_terminal)
        return streams.error_line(fmt::format("{}\nTo list the commands, run: {}", unknown_word(word, prefix),
                                              trim(fmt::format("drover help {}", prefix))));
    streams.err(list);
    streams.error_line("\n" + unknown_word(word, prefix));
}

int run_group(const Command& group, const std::vector<std::string>& rest, Streams& streams) {
    if (!rest.empty() && (is_help(rest[0]) || rest[0] == "help")) {
        streams.out(group_help(group, help_layout(streams.out_is_terminal)));
        return kExitOk;
    }
    const auto list = group_help(group, help_layout(streams.err_is_terminal));
    if (rest.empty())
        streams.err(list);
    else
        refuse_unknown(streams, list, rest[0], fmt::format("{} ", group.name));
    return kExitError;
}

int run_help(const std::vector<std::string>& words, Streams& streams) {
    size_t used = 0;
    const auto* command = resolve_command(words, used);
    if (words.empty() || is_help(words[0])) {
        streams.out(main_help(HelpLayout::Guided));
    } else if (words[0] == "options") {
        streams.out(general_options_help());
    } else if (!command || (is_group(*command) && used < words.size())) {
        streams.error_line(unknown_word(words[used], command ? fmt::format("{} ", command->name) : ""));
        return kExitError;
    } else {
        streams.out(is_group(*command) ? group_help(*command, HelpLayout::Guided)
                                       : command_help(*command, HelpLayout::Guided));
    }
    return kExitOk;
}

int run_parsed(const Command& command, const std::vector<std::string>& args, Streams& streams) {
    Invocation invocation(command, streams);
    bool help = false;
    const auto parsed = FlagParser::parse(args, invocation, help);
    if (!parsed) return usage_error(invocation, parsed.error().message());
    if (help) {
        streams.out(command_help(command, help_layout(streams.out_is_terminal)));
        return kExitOk;
    }
    if (command.general == General::Api) {
        if (invocation.on("no-color")) streams.colour = streams.err_colour = false;
        if (invocation.on("force-color")) streams.colour = streams.err_colour = true;
    }
    if (invocation.args.size() < command.args.min || invocation.args.size() > command.args.max)
        return usage_error(invocation, command.args.error);
    return command.run(invocation);
}

}  // namespace

Arguments one_argument(std::string_view placeholder) {
    return {1, 1, fmt::format("This command takes one argument: {}", placeholder)};
}

void Streams::line(std::string_view text) const {
    out(for_terminal(text) + "\n");
}

void Streams::data_line(std::string_view text) const {
    if (out_is_terminal) return line(text);
    out(fmt::format("{}\n", text));
}

void Streams::error_line(std::string_view text, const Error* cause) const {
    print_problem(*this, text, cause, "0;31");
}

void Streams::warn_line(std::string_view text, const Error* cause) const {
    print_problem(*this, text, cause, "0;33");
}

std::string Streams::bold(std::string_view text) const {
    return colour ? paint(text, "1") : std::string(text);
}

Streams process_streams() {
    Streams streams;
    streams.out = [](std::string_view text) {
        const auto written = write_all(STDOUT_FILENO, text);
        const int why = errno;
        if (written) return;
        // A reader that has gone (| head) is no error worth a message; the exit status says it to scripts.
        if (why == EPIPE) std::_Exit(141);
        static_cast<void>(
            write_all(STDERR_FILENO, fmt::format("Error writing output: {}\n", written.error().message())));
        std::_Exit(kExitError);
    };
    streams.err = [](std::string_view text) {
        static_cast<void>(write_all(STDERR_FILENO, text).has_value());
    };
    streams.in = &std::cin;
    streams.out_is_terminal = ::isatty(STDOUT_FILENO) == 1;
    streams.in_is_terminal = ::isatty(STDIN_FILENO) == 1;
    streams.err_is_terminal = ::isatty(STDERR_FILENO) == 1;
    const char* terminal = std::getenv("TERM");
    const bool codes = terminal && *terminal && std::string_view(terminal) != "dumb";
    if (codes && streams.out_is_terminal)
        streams.columns = [] {
            constexpr size_t kUsualColumns = 80;
            auto size = window_size(STDOUT_FILENO);
            return size ? static_cast<size_t>(size->columns) : kUsualColumns;
        };
    const bool never = env_set("NO_COLOR") || env_set("NOMAD_CLI_NO_COLOR") || env_set("DROVER_CLI_NO_COLOR");
    const bool always = env_set("NOMAD_CLI_FORCE_COLOR") || env_set("DROVER_CLI_FORCE_COLOR");
    streams.colour = always || (codes && !never && streams.out_is_terminal);
    streams.err_colour = always || (codes && !never && streams.err_is_terminal);
    return streams;
}

const Command* resolve_command(const std::vector<std::string>& argv, size_t& used) {
    return resolve_alias(find_command(argv, used));
}

std::string help_of(std::string_view name) {
    std::string text;
    Streams streams;
    streams.out = streams.err = [&](std::string_view piece) { text += piece; };
    auto argv = name.empty() ? std::vector<std::string>() : split(name, ' ');
    argv.emplace_back("-help");
    run_command_line(argv, streams);
    return text;
}

int run_command_line(const std::vector<std::string>& argv, Streams& streams) {
    if (argv.size() == 1 && (argv[0] == "-v" || argv[0] == "-version" || argv[0] == "--version"))
        return run_command_line({"version"}, streams);
    if (!argv.empty() && argv[0] == "help") return run_help({argv.begin() + 1, argv.end()}, streams);
    size_t used = 0;
    const auto* command = resolve_command(argv, used);
    if (!command) {
        constexpr int kUnknownCommand = 127;
        bool asked = argv.size() == 1 && is_help(argv[0]);
        const auto list = main_help(help_layout(asked ? streams.out_is_terminal : streams.err_is_terminal));
        if (asked || argv.empty())
            (asked ? streams.out : streams.err)(list);
        else
            refuse_unknown(streams, list, argv[0], "");
        return asked ? kExitOk : kUnknownCommand;
    }
    std::vector<std::string> rest(argv.begin() + static_cast<ptrdiff_t>(used), argv.end());
    if (command->run_raw) return command->run_raw(rest, streams);
    if (is_group(*command)) return run_group(*command, rest, streams);
    return run_parsed(*command, rest, streams);
}

}  // namespace drover::cli
