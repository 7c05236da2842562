// SPDX-License-Identifier: Apache-2.0
// JSON as Go's encoding/json reads and writes free-form values.
#pragma once
#include <string>
#include <string_view>

#include "template/value.h"

namespace drover::templates {

// Numbers become float64, or keep their digits as json.Number (used for API responses).
enum class Numbers { Real, Digits };

// Throws Failure with the error's position.
Value parse_json(std::string_view text, Numbers numbers = Numbers::Real);

struct JsonStyle {
    std::string_view indent;  // per level; empty gives compact output
    bool escape_html = true;  // write <, > and & as \u escapes
};
// Sorts keys. Throws Failure for values that JSON cannot represent.
std::string to_json(const Value& value, const JsonStyle& style = {});

}  // namespace drover::templates
