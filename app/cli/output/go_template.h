// SPDX-License-Identifier: Apache-2.0
// Renders the -t flag's template over an API response, with Go's built-in functions, `json` and `sprig_*`.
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
