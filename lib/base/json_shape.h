// SPDX-License-Identifier: Apache-2.0
// Measures JSON text without parsing it, so that a limit applies before a parser spends memory or stack.
#pragma once
#include <cstddef>
#include <string_view>

namespace drover {

// Copying and serializing a parsed value are recursive.
inline constexpr size_t kJsonDepthMax = 256;

struct JsonShape {
    size_t depth = 0;          // of lists and objects
    size_t list_elements = 0;  // in all lists together
};

// Stops once the depth exceeds kJsonDepthMax. For invalid text, the result covers at least the valid prefix.
JsonShape measure_json(std::string_view text);

// Returns false for text that the functions in json.h treat as invalid because of its shape.
bool within_json_limits(std::string_view text);

}  // namespace drover
