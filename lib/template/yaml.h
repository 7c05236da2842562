// SPDX-License-Identifier: Apache-2.0
// YAML 1.1 on libyaml, with the scalar typing and quoting rules of Go's yaml.v2.
#pragma once
#include <string>
#include <string_view>

#include "template/value.h"

namespace drover::templates {

// Parses the first document. Throws Failure with the line number.
Value parse_yaml(std::string_view text);
std::string to_yaml(const Value& value);

}  // namespace drover::templates
