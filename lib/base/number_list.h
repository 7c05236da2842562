// SPDX-License-Identifier: Apache-2.0
// Lists of numbers such as "1-9:2,20", for the indexes and values of arrays.
#pragma once
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace drover {

inline constexpr uint64_t kListedNumbersMax = 100'000;

// Returns the numbers sorted and without duplicates. Each is from 0 to INT32_MAX, and there is at least one.
std::optional<std::vector<int64_t>> parse_number_list(std::string_view text);
std::string format_number_list(std::span<const int64_t> sorted);

}  // namespace drover
