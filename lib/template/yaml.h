// SPDX-License-Identifier: Apache-2.0
// YAML 1.1 on libyaml, with the scalar typing and quoting rules of Go's yaml.v2.
#pragma once
#include <string>
#include <string_view>

#include "template/value.h"

namespace drover::templates {

// Parses the first YAML document in `text`. For invalid input, throws a Failure that gives the line number.
Value parse_yaml(std::string_view text);
std::string to_yaml(const Value& value);

}  // namespace drover::templates
