// SPDX-License-Identifier: Apache-2.0
#include "api/server/host_check.h"

#include <algorithm>

#include "base/ip_address.h"
#include "base/strings.h"

namespace drover::api {
namespace {

// Detects a browser by its headers. Origin and Sec-Fetch-Site are not enough, because a same-origin GET over
// plain HTTP has neither.
bool is_from_browser(const Request& request) {
    for (const char* name : {"origin", "sec-fetch-site", "referer", "accept-language"})
        if (request.headers.contains(name)) return true;
    return request.header("user-agent").starts_with("Mozilla/");
}

// Returns the host in lower case, without port, brackets and final dot.
std::string bare_host(std::string_view authority) {
    auto host = authority.starts_with('[') ? authority.substr(1, authority.find(']') - 1)
                                           : authority.substr(0, authority.find(':'));
    if (host.ends_with('.')) host.remove_suffix(1);
    return to_lower(host);
}

}  // namespace

Status check_browser_host(const Request& request, std::span<const std::string> allowed) {
    // Only browsers are checked. A request over a Unix socket cannot come from a browser.
    if (request.of_task || request.remote.starts_with('@') || !is_from_browser(request)) return {};
    const auto host = bare_host(request.header("host"));
    if (host == "localhost" || host.ends_with(".localhost") || is_ip_address(host) ||
        std::ranges::any_of(allowed, [&](const std::string& name) { return bare_host(name) == host; }))
        return {};
    return make_error(Code::PermissionDenied,
                      "host {:?} is not allowed for browsers: use localhost or an IP address, or add the "
                      "name to http_allowed_hosts in the agent's configuration",
                      host);
}

}  // namespace drover::api
