// SPDX-License-Identifier: Apache-2.0
// Parses HTTP URLs. Like browsers, it escapes spaces, braces and non-ASCII characters. Boost.URL is not used,
// because Debian 12's version aborts on "https:?".
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::http {

struct Url {
    bool tls = false;  // true if the scheme is https
    std::string host;  // in lower case, without brackets
    uint16_t port = 0;
    std::string target;     // path and query as they are sent: "/v1/jobs?prefix=a"
    std::string user_info;  // "user:password", unescaped; never shown in messages

    std::string authority() const;  // value of the Host header; omits a default port
    std::string origin() const;     // "https://host:443"
    std::string text() const;       // the full URL without user_info
};

// Returns InvalidArgument for an invalid URL. The message omits the password.
Result<Url> parse_url(std::string_view text);
// Resolves a Location header against the request's URL.
Result<Url> resolve_url(const Url& base, std::string_view location);

// Percent-encoding of one path segment or query value.
std::string escape_segment(std::string_view text);
// Percent-encodes a path, keeping its slashes.
std::string escape_path(std::string_view text);

}  // namespace drover::http
