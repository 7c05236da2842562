// SPDX-License-Identifier: Apache-2.0
// Selects a request's proxy, following the conventions of http_proxy, https_proxy and no_proxy.
#pragma once
#include <optional>
#include <string>

#include "base/result.h"
#include "http/url.h"

namespace drover::http {

struct ProxyOptions {
    // The proxy for http:// URLs, as "[scheme://][user:password@]host[:port]". The scheme is http (the
    // default), https, socks5 or socks5h. Empty means no proxy.
    std::string http;
    std::string https;  // for https:// URLs
    // A comma-separated list of hosts that bypass the proxy. An entry is one of:
    // - "example.com": that domain and its subdomains, with an optional port
    // - ".example.com": only the subdomains, with an optional port
    // - "10.1.2.3": an address, with an optional port
    // - "10.0.0.0/8": a network
    // - "*": all hosts
    std::string no_proxy;

    // Reads the environment variables http_proxy, https_proxy and no_proxy, in lowercase or uppercase. In a
    // CGI process, HTTP_PROXY is ignored, because a request's Proxy header can set it.
    static ProxyOptions from_environment();
};

struct Proxy {
    Url url;
    bool socks = false;

    std::string name() const;  // "host:port"
};

// Returns the proxy to use for `url`, or nullopt to connect directly. Loopback addresses never use a proxy.
Result<std::optional<Proxy>> proxy_for(const ProxyOptions& options, const Url& url);

}  // namespace drover::http
