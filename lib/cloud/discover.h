// SPDX-License-Identifier: Apache-2.0
// Cloud auto-join: finds the addresses of instances from a go-discover string, such as
// "provider=aws tag_key=role tag_value=server". Thread-safe.
#pragma once
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::http {
class Canceller;
}

namespace drover::cloud {

struct DiscoverQuery {
    std::string provider;  // "aws", "gce" or "azure"
    std::map<std::string, std::string> arguments;

    // Returns an argument, or `fallback` if it is absent or empty.
    std::string get(const std::string& key, const std::string& fallback = "") const;
    bool has(const std::string& key) const { return !get(key).empty(); }
};

// Returns true if a retry_join entry is a go-discover string, valid or not.
bool is_discover_query(std::string_view text);

// Parses and validates a go-discover string, without I/O. Errors never contain a secret.
Result<DiscoverQuery> parse_discover_query(std::string_view text);

// Hides the secrets in a retry_join entry, for logs and API responses. Other entries are returned unchanged.
std::string redact_discover_query(std::string_view text);

// Returns the IP addresses of the matching instances, without ports or brackets; possibly none. Blocks for at
// most two minutes, including retries. Credentials and endpoints that the query lacks come from the process
// environment and the instance metadata service.
Result<std::vector<std::string>> discover(const DiscoverQuery& query, http::Canceller& canceller);

}  // namespace drover::cloud
