// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string_view>

namespace drover::model {

// Returns true for loopback, and for a link-local address, which an interface keeps when it loses its lease.
// Tasks on other nodes cannot rely on either.
inline bool is_local_address(std::string_view ip) {
    return ip.starts_with("127.") || ip.starts_with("169.254.") || ip == "::1" || ip.starts_with("fe80:");
}

}  // namespace drover::model
