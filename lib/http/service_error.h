// SPDX-License-Identifier: Apache-2.0
// Turns an outside service's unsuccessful response into an error.
#pragma once
#include "http/client.h"

namespace drover::http {

// The detail of service_error().
struct ServiceStatus {
    int status = 0;
};

// Returns "bad response code: 403: AccessDenied: ...". It quotes the code and message in the formats of AWS,
// Google, Azure, OAuth 2.0, Vault and container registries, or a short plain-text body, and removes the
// credentials of `request` from them.
//
// The code is NotFound only for 404 and 410, PermissionDenied for 401 and 403, and otherwise Unavailable.
// Retry::Yes marks 408, 429, most 5xx, and the throttling errors that clouds send as 400 or 403.
Error service_error(const Request& request, const Response& response);

// Reads the start of an unsuccessful response's body, for service_error(). Ignores read errors.
Response read_error_response(Exchange& exchange);

}  // namespace drover::http
