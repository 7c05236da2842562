// SPDX-License-Identifier: Apache-2.0
// Takes the secrets out of the API's answers, for `operator debug`. Nobody can tell a password by its looks,
// so it goes the other way: a text stays only under a name that is known to hold none. A new field is left
// out until somebody adds it here. Pure.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::cli {

// What drivers, templates and downloads said went wrong. They may quote a command, an address or a variable.
enum class ErrorTexts { LeftOut, Kept };

Result<std::string> redacted_answer(std::string_view json, ErrorTexts errors);  // indented
std::string redacted_log(std::string_view json_lines, ErrorTexts errors);

}  // namespace drover::cli
