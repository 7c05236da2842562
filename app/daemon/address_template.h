// SPDX-License-Identifier: Apache-2.0
// Addresses of an agent's configuration may be templates that choose one of the machine's, as in Nomad:
// {{ GetPrivateIP }}, {{ GetInterfaceIP "eth0" }}. What they may say is in template/sockaddr.h. Pure.
#pragma once
#include <string>
#include <vector>

#include "base/interfaces.h"
#include "base/result.h"

namespace drover::daemon {

bool is_address_template(const std::string& text);

// The text with each {{ ... }} replaced; where one fits no address that is NotFound.
Result<std::string> expand_addresses(const std::string& text, const std::vector<InterfaceAddress>& addresses);

}  // namespace drover::daemon
