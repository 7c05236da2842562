// SPDX-License-Identifier: Apache-2.0
// Guards against DNS rebinding, in which an attacker points a web page's host name at the agent so that the
// page passes the same-origin check.
#pragma once
#include <span>

#include "api/server/request.h"

namespace drover::api {

// Refuses a browser's request unless its Host is localhost, an IP address or one of `allowed`.
Status check_browser_host(const Request& request, std::span<const std::string> allowed);

}  // namespace drover::api
