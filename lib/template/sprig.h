// SPDX-License-Identifier: Apache-2.0
// Converts values to strings, numbers and lists by the rules of Go's sprig library. Internal to
// functions_sprig_*.cpp.
#pragma once
#include <string>
#include <vector>

#include "template/function.h"

namespace drover::templates {

// Returns a string unchanged, and formats any other value with %v.
std::string sprig_text(const Value& value);
// Converts a value to an integer: "3" and 3.9 give 3, true gives 1, and a non-numeric value gives 0.
int64_t sprig_int(const Value& value);
double sprig_float(const Value& value);
bool sprig_empty(const Value& value);
// Returns a list's elements. If `value` is not a list, throws a Failure whose message names `what` as the
// failed operation.
const List& sprig_items(const Value& value, std::string_view what);
// Converts a list's non-nil elements to strings. A value that is not a list gives one string, or none if it
// is nil.
std::vector<std::string> sprig_texts(const Value& value);

}  // namespace drover::templates
