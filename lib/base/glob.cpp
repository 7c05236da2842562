// SPDX-License-Identifier: Apache-2.0
#include "base/glob.h"

namespace drover {

bool glob_matches(std::string_view pattern, std::string_view name) {
    // On a mismatch, backtrack only to the most recent '*'. Letting an earlier '*' match more characters
    // never helps.
    size_t p = 0, n = 0, star = std::string_view::npos, taken = 0;
    while (n < name.size()) {
        if (p < pattern.size() && pattern[p] == '*') {
            star = p++;
            taken = n;
        } else if (p < pattern.size() && pattern[p] == name[n]) {
            ++p, ++n;
        } else if (star != std::string_view::npos) {
            p = star + 1;
            n = ++taken;
        } else {
            return false;
        }
    }
    return pattern.find_first_not_of('*', p) == std::string_view::npos;
}

}  // namespace drover
