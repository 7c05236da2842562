// SPDX-License-Identifier: Apache-2.0
// Parses the WWW-Authenticate header (RFC 9110, section 11.6.1).
#pragma once
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace drover::drivers::images {

struct Challenge {
    std::string scheme;                             // in lowercase
    std::map<std::string, std::string> parameters;  // names in lowercase
};

// Skips whatever is malformed.
std::vector<Challenge> parse_challenges(std::string_view header);

}  // namespace drover::drivers::images
