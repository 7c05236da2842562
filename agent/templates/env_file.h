// SPDX-License-Identifier: Apache-2.0
// Parses the NAME=value lines of a template with `env = true`.
#pragma once
#include <map>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::agent {

// Parses NAME=value lines by Nomad's rules: an unquoted '#' starts a comment, quotes never span lines, and
// the last assignment wins. Errors include the line number.
Result<std::map<std::string, std::string>> read_env_file(std::string_view text);

}  // namespace drover::agent
