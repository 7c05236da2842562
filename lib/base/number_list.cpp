// SPDX-License-Identifier: Apache-2.0
#include "base/number_list.h"

#include <algorithm>

#include "base/strings.h"

namespace drover {

std::optional<std::vector<int64_t>> parse_number_list(std::string_view text) {
    std::vector<int64_t> numbers;
    for (const std::string_view part : split(text, ',')) {
        const auto range = part.substr(0, part.find(':'));
        const size_t dash = range.find('-');
        const auto first = parse_uint(range.substr(0, dash));
        const auto last = dash == std::string_view::npos ? first : parse_uint(range.substr(dash + 1));
        const uint64_t step = range == part ? 1 : parse_uint(part.substr(range.size() + 1)).value_or(0);
        if (!first || !last || *last < *first || *last > INT32_MAX || step == 0 || step > INT32_MAX ||
            (range != part && dash == std::string_view::npos) ||
            (*last - *first) / step + numbers.size() >= kListedNumbersMax)
            return std::nullopt;
        for (uint64_t number = *first; number <= *last; number += step)
            numbers.push_back(static_cast<int64_t>(number));
    }
    if (numbers.empty()) return std::nullopt;
    std::ranges::sort(numbers);
    numbers.erase(std::unique(numbers.begin(), numbers.end()), numbers.end());
    return numbers;
}

std::string format_number_list(std::span<const int64_t> sorted) {
    std::vector<std::string> parts;
    for (size_t first = 0, last = 0; first < sorted.size(); first = ++last) {
        const int64_t step = first + 1 < sorted.size() ? sorted[first + 1] - sorted[first] : 1;
        while (last + 1 < sorted.size() && sorted[last + 1] - sorted[last] == step) ++last;
        if (step > 1 && last - first < 2) last = first;
        auto& part = parts.emplace_back(std::to_string(sorted[first]));
        if (last > first) part += "-" + std::to_string(sorted[last]);
        if (last > first && step > 1) part += ":" + std::to_string(step);
    }
    return join(parts, ",");
}

}  // namespace drover
