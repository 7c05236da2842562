// SPDX-License-Identifier: Apache-2.0
// The templates that people give with -t: the language of lib/template with its built-in functions and
// `json`, over what the API answered.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::model {
class Value;
}

namespace drover::cli {

Result<std::string> render_template(std::string_view text, const model::Value& data);

}  // namespace drover::cli
