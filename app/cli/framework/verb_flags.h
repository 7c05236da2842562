// SPDX-License-Identifier: Apache-2.0
// Flags that several commands share.
#pragma once
#include <initializer_list>
#include <vector>

#include "cli/framework/command.h"

namespace drover::cli {

inline constexpr FlagKind kBool = FlagKind::Bool;
inline constexpr FlagKind kText = FlagKind::Text;
inline constexpr FlagKind kInt = FlagKind::Int;
inline constexpr FlagKind kDuration = FlagKind::Duration;
inline constexpr FlagKind kList = FlagKind::List;
inline constexpr FlagKind kMap = FlagKind::Map;

inline constexpr std::string_view kIgnoredFlagHelp = "Accepted for compatibility; has no effect.";

inline const Flag kVerbose{"verbose", kBool, "Show full IDs and more detail."};
inline const Flag kDetach{"detach", kBool, "Print the evaluation's ID instead of monitoring it."};
inline const Flag kJson{"json", kBool, "Print the result as JSON."};
inline const Flag kTemplate{"t", kText, "Format the result with a Go template."};
inline const Flag kYes{"yes", kBool, "Do not ask for confirmation."};
inline const Flag kUi{"ui", kBool, "Open the matching page of the web UI in a browser."};
inline const Flag kTask{"task", kText, "The task to use; optional if the allocation has only one."};
inline const Flag kByJob{"job", kBool, "Treat <allocation> as a job, and use its newest running allocation."};
inline const Flag kGroup{"group", kText, "With -job, consider only this task group's allocations."};
inline const Flag kPerPage{"per-page", kInt, "The number of results per page. Default: all."};
inline const Flag kPageToken{"page-token", kText, "The token printed with the previous page."};
inline const Flag kFilter{"filter", kText, "Show only the results that match this expression."};
inline const Flag kSelf{"self", kBool, "Use the node of the addressed agent."};
inline const Flag kStale{"stale", kBool, "Let any server respond, which also works without a leader."};
inline const Flag kStdin{"i", kBool, "Pass standard input to the command.", "true"};
inline const Flag kTerminal{"t", kBool, "Allocate a pseudo-terminal. Default: true on a terminal."};
inline const Flag kEscape{"e", kText,
                          "The escape character, or \"none\". Typing it and a dot at the start of a line "
                          "closes a terminal session.",
                          "~"};

inline std::vector<Flag> with(std::vector<Flag> flags, std::initializer_list<Flag> more) {
    flags.insert(flags.end(), more);
    return flags;
}

}  // namespace drover::cli
