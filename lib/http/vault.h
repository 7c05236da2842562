// SPDX-License-Identifier: Apache-2.0
// The conventions that all Vault clients share: standby redirects, proxy variables and a blocking call.
#pragma once
#include <functional>
#include <string>

#include "http/client.h"

namespace drover::http {

// A standby redirects to the active server with these statuses, which preserve method and body.
inline bool is_standby_redirect(const Response& response) {
    return response.status == 307 || response.status == 308;
}
// Returns the origin that a redirect points to. The request is repeated there with its token, so a redirect
// from HTTPS to HTTP is an error. Also fails if `followed`, the number of redirects so far, has reached the
// limit.
Result<std::string> redirect_origin(const std::string& origin, const Response& response, int followed);

// Returns the proxy that Vault's own variables name, or else that of the standard variables. `variable`
// returns the value of one of Vault's variables.
ProxyOptions vault_proxy(const std::function<std::string(const char* name)>& variable);

// Sends `request` to `base_url` + `path`, and follows standby redirects with all headers. Does not retry.
Result<Response> call_active_server(ClientOptions options, std::string base_url, const std::string& path,
                                    Request request, int64_t timeout_ns);

// Like call_active_server(), for a request that is safe to repeat. Retries for a few seconds, as
// call_service() does, and returns any response that is not a transient failure.
Result<Response> call_vault(const ClientOptions& options, const std::string& base_url,
                            const std::string& path, Request request);

}  // namespace drover::http
