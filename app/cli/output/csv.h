// SPDX-License-Identifier: Apache-2.0
// Writes fields of CSV files.
#pragma once
#include <string>

#include "base/escape.h"
#include "base/strings.h"

namespace drover::cli {

// Quotes a field as in RFC 4180. A leading apostrophe keeps spreadsheets from evaluating it as a formula.
inline std::string csv_field(std::string text) {
    text = visible(text, "\t\r\n");
    if (text.find_first_of("=+-@'\t\r\n ") == 0) text.insert(0, "'");
    if (text.find_first_of(",;\"\t\r\n") == std::string::npos) return text;
    return '"' + replace_all(text, "\"", "\"\"") + '"';
}

}  // namespace drover::cli
