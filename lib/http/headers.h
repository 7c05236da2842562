// SPDX-License-Identifier: Apache-2.0
// HTTP header fields.
#pragma once
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace drover::http {

using Headers = std::vector<std::pair<std::string, std::string>>;  // names keep their original case

// Returns the first header with this name, ignoring case, or "" if there is none.
std::string_view find_header(const Headers& headers, std::string_view name);

}  // namespace drover::http
