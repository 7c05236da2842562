// SPDX-License-Identifier: Apache-2.0
// Selects a request's proxy, following the conventions of http_proxy, https_proxy and no_proxy.
#pragma once
#include <optional>
#include <string>

#include "base/result.h"
#include "http/url.h"

namespace drover::http {

struct ProxyOptions {
    std::string http;   // for http:// URLs: "http://user:password@host:port" or "host:port"; may be empty
    std::string https;  // for https:// URLs
    // Comma-separated hosts that bypass the proxy: "example.com" (with subdomains), ".example.com"
    // (subdomains only), "10.1.2.3", each with an optional port; a network such as "10.0.0.0/8"; or "*" for
    // all.
    std::string no_proxy;

    // Reads the variables in lowercase or uppercase. Under CGI, HTTP_PROXY is ignored, because a request's
    // Proxy header can set it.
    static ProxyOptions from_environment();
};

// Returns nullopt for a direct connection. Loopback addresses never use a proxy.
Result<std::optional<Url>> proxy_for(const ProxyOptions& options, const Url& url);

}  // namespace drover::http
