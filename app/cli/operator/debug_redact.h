// SPDX-License-Identifier: Apache-2.0
// Redacts API responses for `operator debug`. Secrets cannot be recognized by their value, so a string is
// kept only if its field is on an allowlist. New fields are redacted until they are added to it.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::cli {

// Whether to keep error messages from drivers, templates and downloads, which may quote secrets.
enum class ErrorTexts { Redacted, Kept };

Result<std::string> redacted_response(std::string_view json, ErrorTexts errors);  // returns indented JSON
std::string redacted_log(std::string_view json_lines, ErrorTexts errors);
// Redacts a log file or journal, in text or JSON format. With ErrorTexts::Kept, text lines are kept whole.
std::string redacted_export(std::string_view lines, ErrorTexts errors);

}  // namespace drover::cli
