// SPDX-License-Identifier: Apache-2.0
// Parses the arguments of `var put` and `var lock`, where "@FILE" and "-" supply a specification or an item's
// value. Also holds the examples for `var init`.
#pragma once
#include <string>
#include <string_view>

#include "cli/framework/support.h"

namespace drover::model {
class Variable;
}

namespace drover::cli {

// Returns true if the argument names a variable specification: "@FILE", or "-" for standard input.
bool is_spec(std::string_view argument);
// Reads a variable specification from "@FILE" or "-" (standard input). It is parsed as `format` ("hcl" or
// "json") unless the file extension determines the format.
Status read_spec(Invocation& in, const std::string& argument, const std::string& format,
                 model::Variable& variable);

// Parses "name=value". A value of "-" or "@FILE" is read verbatim; an empty value removes the item.
Status read_item(Invocation& in, const std::string& argument, model::Variable& variable);

extern const std::string_view kExampleHcl;
extern const std::string_view kExampleJson;

}  // namespace drover::cli
