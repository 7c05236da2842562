// SPDX-License-Identifier: Apache-2.0
// Parsing of IP address literals, without brackets, zone or port. The text ends at its first NUL byte.
#pragma once
#include <string>

namespace drover {

// Returns the 4 or 16 bytes of an address in network byte order, or an empty string for any other text.
std::string ip_address_bytes(const std::string& text);

bool is_ip_address(const std::string& text);
bool is_ipv4_address(const std::string& text);
bool is_ipv6_address(const std::string& text);

}  // namespace drover
