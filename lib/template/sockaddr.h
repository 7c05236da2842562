// SPDX-License-Identifier: Apache-2.0
// go-sockaddr templates, which select one of the machine's addresses: `GetPrivateIP`, `GetInterfaceIP
// "eth0"`, `GetAllInterfaces | include "network" "10.0.0.0/8" | attr "address"`. Used by the `sockaddr`
// function and the agent configuration.
#pragma once
#include <string>
#include <vector>

#include "base/interfaces.h"
#include "base/result.h"

namespace drover::templates {

// Expands the {{ }} actions in `text`. An action that matches no address gives "".
Result<std::string> expand_sockaddr(const std::string& text, const std::vector<InterfaceAddress>& addresses);

}  // namespace drover::templates
