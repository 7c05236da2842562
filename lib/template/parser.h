// SPDX-License-Identifier: Apache-2.0
// Parses a template into a Syntax tree. Errors match Go's: `template: :2: function "nosuch" not defined`.
#pragma once
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "template/syntax.h"

namespace drover::templates {

using FindFunction = std::function<const Function*(std::string_view name)>;

// Parses a template whose actions are delimited by `open` and `close`. Throws Failure on a syntax error.
std::shared_ptr<const Syntax> parse(std::string text, std::string_view open, std::string_view close,
                                    const FindFunction& find);

}  // namespace drover::templates
