// SPDX-License-Identifier: Apache-2.0
#include "http/proxy.h"

#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/network_v4.hpp>
#include <boost/asio/ip/network_v6.hpp>

#include "base/host_port.h"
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

Result<Proxy> parse_proxy(const std::string& text) {
    constexpr uint16_t kSocksPort = 1080;
    const size_t end = text.find("://");
    const std::string scheme = end == text.npos ? "http" : to_lower(text.substr(0, end));
    const std::string rest = text.substr(end == text.npos ? 0 : end + 3);
    const bool socks = scheme == "socks5" || scheme == "socks5h";
    if (!socks && scheme != "http" && scheme != "https")
        return make_error(Code::InvalidArgument,
                          "unsupported scheme {:?}: expected http, https, socks5 or socks5h", scheme);
    DROVER_TRY(Url url, parse_url((scheme == "https" ? "https://" : "http://") + rest));
    if (socks && url.port == 80 && !rest.substr(0, rest.find('/')).ends_with(":80")) url.port = kSocksPort;
    return Proxy{std::move(url), socks};
}

}  // namespace

std::string Proxy::name() const {
    return join_host_port(url.host, url.port);
}

ProxyOptions ProxyOptions::from_environment() {
    const char* in_cgi = std::getenv("REQUEST_METHOD");
    return {variable("http_proxy", in_cgi ? "http_proxy" : "HTTP_PROXY"),
            variable("https_proxy", "HTTPS_PROXY"), variable("no_proxy", "NO_PROXY")};
}

Result<std::optional<Proxy>> proxy_for(const ProxyOptions& options, const Url& url) {
    const std::string& text = url.tls ? options.https : options.http;
    if (text.empty() || url.host == "localhost") return std::optional<Proxy>();
    const auto address = address_of(url.host);
    if (address && address->is_loopback()) return std::optional<Proxy>();
    for (const std::string& entry : split(to_lower(options.no_proxy), ','))
        if (const std::string_view trimmed = trim(entry);
            !trimmed.empty() && matches(std::string(trimmed), url, address))
            return std::optional<Proxy>();
    DROVER_TRY(Proxy proxy, parse_proxy(text).context("proxy"));
    return std::optional(std::move(proxy));
}

}  // namespace drover::http
