// SPDX-License-Identifier: Apache-2.0
// Values as Go's fmt package prints them.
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
// As strconv.FormatFloat(number, verb, -1, 64) with 'e', 'f' or 'g': the shortest digits that read back the
// same.
std::string shortest(double number, char verb);

}  // namespace drover::templates
