// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string_view>

namespace drover {

// Matches a name against a pattern in which `*` stands for any sequence of characters.
bool glob_matches(std::string_view pattern, std::string_view name);

}  // namespace drover
