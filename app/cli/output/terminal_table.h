// SPDX-License-Identifier: Apache-2.0
// Fits a table to the width of a terminal.
#pragma once
#include <initializer_list>

#include "cli/output/format.h"

namespace drover::cli {

// Omits as few of the `optional_columns` as needed, in their order. The first row has the columns' names.
// `notes` has a text, or an empty string, to print below each further row.
std::string terminal_table(std::vector<Row> rows, size_t width,
                           std::initializer_list<std::string_view> optional_columns,
                           const std::vector<std::string>& notes = {});

}  // namespace drover::cli
