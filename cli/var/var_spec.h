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

// Returns true for "@FILE" and "-".
bool is_spec(std::string_view argument);
// `format` ("hcl" or "json") applies when the file extension does not determine the format.
Status read_spec(Invocation& in, const std::string& argument, const std::string& format,
                 model::Variable& variable);

// Parses "name=value". A value of "-" or "@FILE" is read verbatim; an empty value removes the item.
Status read_item(Invocation& in, const std::string& argument, model::Variable& variable);

extern const std::string_view kExampleHcl;
extern const std::string_view kExampleJson;

}  // namespace drover::cli
