// SPDX-License-Identifier: Apache-2.0
// Resolves the types of unquoted YAML 1.1 scalars. Internal to yaml_*.cpp.
#pragma once
#include <string>

#include "template/value.h"

namespace drover::templates {

// Converts an unquoted YAML scalar to a typed value: `yes` becomes true, `0x1f` 31 and `~` nil. Anything
// unrecognized stays a string.
Value plain_scalar(const std::string& text);
// True if the string parses as a string even without quotes.
bool reads_as_text(const std::string& text);

}  // namespace drover::templates
