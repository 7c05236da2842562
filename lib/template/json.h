// SPDX-License-Identifier: Apache-2.0
// Parses and encodes JSON for template values, with the same results as Go's encoding/json.
#pragma once
#include <string>
#include <string_view>

#include "template/value.h"

namespace drover::templates {

// How parse_json() represents numbers. `Real` converts them to float64. `Digits` keeps their text, like Go's
// json.Number, and is used for API responses.
enum class Numbers { Real, Digits };

// Parses JSON. For invalid input, throws a Failure that gives the position of the error.
Value parse_json(std::string_view text, Numbers numbers = Numbers::Real);

struct JsonStyle {
    std::string_view indent;  // the indentation for each nesting level; empty gives compact output
    bool escape_html = true;  // write <, > and & as \u escapes
};
// Encodes a value as JSON with sorted map keys. Throws Failure for values that JSON cannot represent.
std::string to_json(const Value& value, const JsonStyle& style = {});

// Converts a json.Number to an integer, or else a float. Returns other values unchanged.
Value decode_number(const Value& value);

}  // namespace drover::templates
