// SPDX-License-Identifier: Apache-2.0
// What `var put` and `var lock` take as arguments: "@FILE" and "-" for a whole specification (HCL or JSON) or
// for the value of one item, and the example that `var init` writes.
#pragma once
#include <string>
#include <string_view>

#include "cli/framework/support.h"

namespace drover::model {
class Variable;
}

namespace drover::cli {

// Whether the argument stands for a specification, and not for a path or an item.
bool is_spec(std::string_view argument);
// `format`, "hcl" or "json", is for what has no file name that says it.
Status read_spec(Invocation& in, const std::string& argument, const std::string& format,
                 model::Variable& variable);

// "name=value", where the value may be "-" or "@FILE", byte for byte. An empty one removes the item.
Status read_item(Invocation& in, const std::string& argument, model::Variable& variable);

extern const std::string_view kExampleHcl;
extern const std::string_view kExampleJson;

}  // namespace drover::cli
