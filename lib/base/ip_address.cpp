// SPDX-License-Identifier: Apache-2.0
#include "base/ip_address.h"

#include <arpa/inet.h>

namespace drover {

std::string ip_address_bytes(const std::string& text) {
    char bytes[sizeof(in6_addr)];
    if (::inet_pton(AF_INET, text.c_str(), bytes) == 1) return {bytes, sizeof(in_addr)};
    if (::inet_pton(AF_INET6, text.c_str(), bytes) == 1) return {bytes, sizeof(in6_addr)};
    return {};
}

bool is_ip_address(const std::string& text) {
    return !ip_address_bytes(text).empty();
}

bool is_ipv4_address(const std::string& text) {
    return ip_address_bytes(text).size() == sizeof(in_addr);
}

bool is_ipv6_address(const std::string& text) {
    return ip_address_bytes(text).size() == sizeof(in6_addr);
}

}  // namespace drover
