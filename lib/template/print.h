// SPDX-License-Identifier: Apache-2.0
// Formats template values as Go's fmt package does.
#pragma once
#include <span>
#include <string>
#include <string_view>

#include "template/value.h"

namespace drover::templates {

// Formats an action's result: %v, or "<no value>" for a missing value.
std::string printed(const Value& value);
// Formats with %v, as `print` does. A missing value gives "<nil>".
std::string plain_text(const Value& value);

std::string print(std::span<const Value> values);
std::string println(std::span<const Value> values);
std::string printf(std::string_view format, std::span<const Value> values);

// Quotes a string like Go's %q.
std::string go_quoted(std::string_view text);
// Formats a number with the fewest digits that parse back to the same value, like Go's
// strconv.FormatFloat(number, verb, -1, 64). `verb` is 'e', 'f' or 'g'.
std::string shortest(double number, char verb);

}  // namespace drover::templates
