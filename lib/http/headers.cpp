// SPDX-License-Identifier: Apache-2.0
#include "http/headers.h"

#include <strings.h>

namespace drover::http {

std::string_view find_header(const Headers& headers, std::string_view name) {
    for (const auto& [own, value] : headers)
        if (own.size() == name.size() && ::strncasecmp(own.data(), name.data(), name.size()) == 0)
            return value;
    return {};
}

}  // namespace drover::http
