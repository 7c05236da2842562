// SPDX-License-Identifier: Apache-2.0
#include "http/proxy.h"

#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/network_v4.hpp>
#include <boost/asio/ip/network_v6.hpp>

#include "base/strings.h"

namespace drover::http {
namespace {

namespace ip = boost::asio::ip;
using boost::system::error_code;

std::string variable(const char* lower, const char* upper) {
    if (const char* value = std::getenv(lower); value && *value) return value;
    const char* value = std::getenv(upper);
    return value ? value : "";
}

std::optional<ip::address> address_of(const std::string& text) {
    error_code error;
    auto address = ip::make_address(text, error);
    if (error) return std::nullopt;
    return address;
}

bool in_network(const std::string& network, const ip::address& address) {
    error_code error;
    if (address.is_v4()) {
        const auto net = ip::make_network_v4(network, error);
        return !error && ip::network_v4(address.to_v4(), net.prefix_length()).canonical() == net.canonical();
    }
    const auto net = ip::make_network_v6(network, error);
    return !error && ip::network_v6(address.to_v6(), net.prefix_length()).canonical() == net.canonical();
}

// Splits "host", "host:80" or "[::1]:80" into host and port. An IPv6 address without brackets has no port.
std::pair<std::string, std::string> split_port(const std::string& entry) {
    if (entry[0] == '[') {
        const size_t end = entry.find(']');
        if (end == entry.npos) return {entry, ""};
        return {entry.substr(1, end - 1), entry.substr(std::min(entry.size(), end + 2))};
    }
    const size_t colon = entry.find(':');
    if (colon == entry.npos || entry.find(':', colon + 1) != entry.npos) return {entry, ""};
    return {entry.substr(0, colon), entry.substr(colon + 1)};
}

bool matches(const std::string& entry, const Url& url, const std::optional<ip::address>& address) {
    if (entry == "*") return true;
    if (entry.find('/') != entry.npos) return address && in_network(entry, *address);
    auto [host, port] = split_port(entry);
    if (!port.empty() && port != std::to_string(url.port)) return false;
    if (address) return address_of(host) == address;
    if (starts_with(host, "*.")) host.erase(0, 1);
    if (host.empty()) return false;
    if (host[0] == '.') return ends_with(url.host, host) && url.host.size() > host.size();
    return url.host == host || ends_with(url.host, "." + host);
}

}  // namespace

ProxyOptions ProxyOptions::from_environment() {
    const char* in_cgi = std::getenv("REQUEST_METHOD");
    return {variable("http_proxy", in_cgi ? "http_proxy" : "HTTP_PROXY"),
            variable("https_proxy", "HTTPS_PROXY"), variable("no_proxy", "NO_PROXY")};
}

Result<std::optional<Url>> proxy_for(const ProxyOptions& options, const Url& url) {
    const std::string& text = url.tls ? options.https : options.http;
    if (text.empty() || url.host == "localhost") return std::optional<Url>();
    const auto address = address_of(url.host);
    if (address && address->is_loopback()) return std::optional<Url>();
    for (const std::string& entry : split(to_lower(options.no_proxy), ','))
        if (const std::string_view trimmed = trim(entry);
            !trimmed.empty() && matches(std::string(trimmed), url, address))
            return std::optional<Url>();
    auto proxy = parse_url(text.find("://") == text.npos ? "http://" + text : text);
    if (!proxy) return std::move(proxy.error()).context("proxy");
    if (proxy->tls)
        return make_error(Code::InvalidArgument,
                          "proxy: invalid address '{}': only http:// proxies are supported", proxy->origin());
    return std::optional<Url>(std::move(*proxy));
}

}  // namespace drover::http
