// SPDX-License-Identifier: Apache-2.0
#include "base/json_shape.h"

#include <algorithm>
#include <bitset>

namespace drover {

JsonShape measure_json(std::string_view text) {
    JsonShape shape;
    std::bitset<kJsonDepthMax + 2> is_list;  // by depth
    size_t depth = 0;
    char previous = 0;
    for (size_t at = 0; at < text.size() && depth <= kJsonDepthMax; ++at) {
        const char c = text[at];
        if (c == ' ' || c == '\n' || c == '\r' || c == '\t') continue;
        if (is_list[depth] && c != ']' && (previous == '[' || previous == ',')) ++shape.list_elements;
        previous = c;
        if (c == '"') {
            while (++at < text.size() && text[at] != '"')
                if (text[at] == '\\') ++at;
        } else if (c == '[' || c == '{') {
            is_list[++depth] = c == '[';
            shape.depth = std::max(shape.depth, depth);
        } else if ((c == ']' || c == '}') && depth > 0) {
            --depth;
        }
    }
    return shape;
}

bool within_json_limits(std::string_view text) {
    // "{}," takes about a hundred bytes once parsed. Real documents of this length have longer elements.
    constexpr size_t kShortElementsMax = 500'000, kBytesPerFurtherElement = 16;
    const JsonShape shape = measure_json(text);
    return shape.depth <= kJsonDepthMax &&
           shape.list_elements <= std::max(kShortElementsMax, text.size() / kBytesPerFurtherElement);
}

}  // namespace drover
