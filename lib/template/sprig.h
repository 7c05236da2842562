// SPDX-License-Identifier: Apache-2.0
// How sprig turns values into text, numbers and lists. Only for functions_sprig_*.cpp.
#pragma once
#include <string>
#include <vector>

#include "template/function.h"

namespace drover::templates {

// Returns a string unchanged, and formats any other value with %v.
std::string sprig_text(const Value& value);
// Converts "3", 3.9 and true to 3, 3 and 1. A non-numeric value gives 0.
int64_t sprig_int(const Value& value);
double sprig_float(const Value& value);
bool sprig_empty(const Value& value);
// Returns a list's elements. Throws Failure for other values, naming the operation `what`.
const List& sprig_items(const Value& value, std::string_view what);
// Converts a list's non-nil elements to strings. Any other value gives a single string.
std::vector<std::string> sprig_texts(const Value& value);

}  // namespace drover::templates
