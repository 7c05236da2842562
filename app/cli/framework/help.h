// SPDX-License-Identifier: Apache-2.0
// The help texts, made from the command table.
#pragma once
#include <span>
#include <string>

#include "cli/framework/command.h"

namespace drover::cli {

enum class HelpLayout {
    Complete,  // for pipes and manual pages
    Guided,    // for people: commands by task, examples first, and the general options only on request
};
inline HelpLayout help_layout(bool is_terminal) {
    return is_terminal ? HelpLayout::Guided : HelpLayout::Complete;
}

std::string main_help(HelpLayout layout);
std::string group_help(const Command& group, HelpLayout layout);
std::string command_help(const Command& command, HelpLayout layout);
std::string general_options_help();
// Returns the command's usage line and examples, for a terminal after a mistake.
std::string short_usage(const Command& command);

struct CommandExample {
    std::string_view purpose;
    std::string_view line;  // without "drover"
};
std::span<const CommandExample> command_examples();

}  // namespace drover::cli
