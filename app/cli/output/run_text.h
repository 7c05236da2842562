// SPDX-License-Identifier: Apache-2.0
// Formats runs as tables.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "proto/model/run.pb.h"

namespace drover::cli {

// Has a row for each index. Unless `verbose`, a long table joins equal neighbours, and is cut off.
std::string indexes_table(const model::Run& run, bool verbose);
std::string gpu_usage_table(const model::Run& run);
// On a terminal, `notes` has a text, or an empty string, to print below each run.
std::string runs_table(const std::vector<model::Run>& runs, bool with_namespace, int64_t now_ns,
                       std::optional<size_t> terminal_width, const std::vector<std::string>& notes = {});
// Returns the lines of a CSV file that `drover sim -trace` can replay.
std::vector<std::string> runs_csv(const std::vector<model::Run>& runs);

}  // namespace drover::cli
