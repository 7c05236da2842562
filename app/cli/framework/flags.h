// SPDX-License-Identifier: Apache-2.0
// Go-style flags: -x, --x, -x=value, -x value, before, between and after the arguments; after "--" there are
// none.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/framework/command.h"

namespace drover::cli {

// The flags of every command that talks to an agent.
const std::vector<Flag>& general_flags();

class FlagParser {
 public:
    // Fills `invocation` from what follows the command's name. InvalidArgument with Go's texts. `help` is set
    // when -h, -help or --help was met (then the rest is not looked at).
    static Status parse(const std::vector<std::string>& args, Invocation& invocation, bool& help);
};

}  // namespace drover::cli
