// SPDX-License-Identifier: Apache-2.0
#include "http/url.h"

#include "base/escape.h"
#include "base/host_port.h"
#include "base/ip_address.h"
#include "base/strings.h"
#include "http/limits.h"

namespace drover::http {
namespace {

constexpr uint16_t kPlainPort = 80;
constexpr uint16_t kTlsPort = 443;

bool is_letter_or_digit(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

Error invalid(std::string_view text, std::string_view why) {
    // Hide the query, which may hold a token or a signature.
    if (const size_t query = text.find('?'); query != text.npos) text = text.substr(0, query + 1);
    // Hide the user and password, which precede the last @ of the authority.
    const size_t scheme = text.find("//");
    const size_t begin = scheme == text.npos ? 0 : scheme + 2;
    const size_t at = text.substr(0, text.find_first_of("/?#", begin)).rfind('@');
    std::string shown(text.substr(0, 200));
    if (at != text.npos && at >= begin)
        shown = fmt::format("{}...{}", text.substr(0, begin), text.substr(at, 200));
    return make_error(Code::InvalidArgument, "invalid address '{}': {}", shown, why);
}

// Percent-encodes characters that are invalid in a path or query, but that users often leave unescaped.
std::string escape_loose(std::string_view text) {
    std::string out;
    for (char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte <= ' ' || byte >= 0x7f || std::string_view("\"<>[\\]^`{|}").find(c) != text.npos)
            out += fmt::format("%{:02X}", byte);
        else
            out += c;
    }
    return out;
}

bool is_host(const std::string& host) {
    const bool is_v6 = host.find(':') != host.npos;
    return std::all_of(host.begin(), host.end(),
                       [&](char c) {
                           return is_letter_or_digit(c) || c == '.' ||
                                  (is_v6 ? c == ':' : c == '-' || c == '_');
                       }) &&
           (!is_v6 || is_ipv6_address(host));
}

// Splits a target into its path and its query, which includes the '?'.
std::pair<std::string_view, std::string_view> split_query(std::string_view target) {
    const size_t end = std::min(target.size(), target.find('?'));
    return {target.substr(0, end), target.substr(end)};
}

// Removes dot segments: "/a/./b/../c" becomes "/a/c".
std::string without_dots(std::string_view path) {
    std::vector<std::string> kept;
    const std::vector<std::string> parts = split(path.substr(1), '/');
    for (size_t i = 0; i < parts.size(); ++i) {
        const bool last = i + 1 == parts.size();
        if (parts[i] == ".." && !kept.empty()) kept.pop_back();
        if (parts[i] != "." && parts[i] != "..")
            kept.push_back(parts[i]);
        else if (last)
            kept.emplace_back();
    }
    return "/" + join(kept, "/");
}

bool has_scheme(std::string_view text) {
    const size_t end = text.find_first_of(":/?");
    return end != text.npos && end > 0 && text[end] == ':';
}

}  // namespace

std::string Url::authority() const {
    if (port != (tls ? kTlsPort : kPlainPort)) return join_host_port(host, port);
    return host.find(':') == std::string::npos ? host : "[" + host + "]";
}

std::string Url::origin() const {
    return fmt::format("{}://{}", tls ? "https" : "http", join_host_port(host, port));
}

std::string Url::text() const {
    return fmt::format("{}://{}{}", tls ? "https" : "http", authority(), target);
}

Result<Url> parse_url(std::string_view text) {
    if (text.size() > kUrlBytesMax)
        return invalid(text, fmt::format("it is longer than {} bytes", kUrlBytesMax));
    Url url;
    const size_t scheme = text.find("://");
    const std::string name = to_lower(text.substr(0, scheme));
    if (scheme == text.npos) return invalid(text, "expected a URL like https://host:port/path");
    if (name != "http" && name != "https")
        return invalid(text, fmt::format("unsupported scheme \"{}\": expected http or https", name));
    url.tls = name == "https";
    std::string_view rest = text.substr(scheme + 3);
    rest = rest.substr(0, rest.find('#'));
    std::string_view authority = rest.substr(0, rest.find_first_of("/?"));
    url.target = escape_loose(rest.substr(authority.size()));
    if (url.target.empty() || url.target[0] != '/') url.target.insert(0, "/");

    if (const size_t at = authority.rfind('@'); at != authority.npos) {
        auto user_info = percent_decode(authority.substr(0, at));
        if (!user_info)
            return invalid(text, "expected two hexadecimal digits after % in the user name or password");
        url.user_info = std::move(*user_info);
        authority.remove_prefix(at + 1);
    }
    const bool brackets = starts_with(authority, "[");
    const size_t end = std::min(authority.size(), brackets ? authority.find(']') : authority.rfind(':'));
    url.host = to_lower(brackets ? authority.substr(1, end - 1) : authority.substr(0, end));
    if (url.host.empty()) return invalid(text, "the host is missing");
    if (!is_host(url.host) || brackets != (url.host.find(':') != url.host.npos) ||
        (brackets && end == authority.size()))
        return invalid(
            text,
            "expected a host name of letters, digits, '.', '-' and '_', or an IPv6 address in brackets");
    const std::string_view port = authority.substr(end + (brackets ? 1 : 0));
    url.port = url.tls ? kTlsPort : kPlainPort;
    if (port.empty() || port == ":") return url;
    const auto number = parse_uint(port.substr(1));
    if (port[0] != ':' || !number || *number < 1 || *number > UINT16_MAX)
        return invalid(text, fmt::format("invalid port \"{}\": expected 1 to 65535", port.substr(1)));
    url.port = static_cast<uint16_t>(*number);
    return url;
}

Result<Url> resolve_url(const Url& base, std::string_view location) {
    if (has_scheme(location)) return parse_url(location);
    if (starts_with(location, "//"))
        return parse_url(fmt::format("{}:{}", base.tls ? "https" : "http", location));
    const auto [old_path, old_query] = split_query(base.target);
    const auto [path, query] = split_query(location.substr(0, location.find('#')));
    Url url = base;
    if (path.empty()) {
        url.target = fmt::format("{}{}", old_path, escape_loose(query.empty() ? old_query : query));
    } else {
        const std::string_view folder = path[0] == '/' ? "" : old_path.substr(0, old_path.rfind('/') + 1);
        url.target = escape_loose(without_dots(fmt::format("{}{}", folder, path)) + std::string(query));
    }
    if (url.target.size() > kUrlBytesMax)
        return invalid(location, fmt::format("it resolves to a URL of more than {} bytes", kUrlBytesMax));
    return url;
}

std::string escape_segment(std::string_view text) {
    return percent_encode(text, "-_.~");
}

std::string escape_path(std::string_view text) {
    return percent_encode(text, "-_.~/");
}

}  // namespace drover::http
