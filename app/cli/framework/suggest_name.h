// SPDX-License-Identifier: Apache-2.0
// Suggests the name of a job or node that the user may have mistyped.
#pragma once
#include <string>
#include <vector>

#include "base/strings.h"
#include "cli/framework/support.h"

namespace drover::cli {

// Returns a sentence to append to an error, with the closest name in the list at `path`. Returns an empty
// string if none is close, or if a script reads the error.
template <class Stub>
std::string suggest_name(const Invocation& in, api::Client& client, std::string_view path,
                         const std::string& (Stub::*name)() const, const std::string& typed) {
    if (!in.io.err_is_terminal) return "";
    std::vector<std::string> names;
    if (const auto stubs = get_list<Stub>(client, path, {{"per_page", "1000"}}))
        std::ranges::transform(*stubs, std::back_inserter(names), name);
    const auto close = closest(typed, names);
    return close ? fmt::format(". Did you mean {}?", quoted(*close)) : "";
}

}  // namespace drover::cli
