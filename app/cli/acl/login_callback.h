// SPDX-License-Identifier: Apache-2.0
// The local HTTP listener that receives the browser's OIDC redirect during `drover login`.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::cli {

class LoginCallback {
 public:
    // Starts listening on `address`, which has the form HOST:PORT.
    static Result<LoginCallback> listen(const std::string& address);

    struct Authorization {
        std::string code;
        std::string issuer;  // the `iss` parameter; empty if the provider sends none
    };
    // Blocks until a redirect with this `state` arrives, and returns its parameters. Other requests
    // get a 404. Fails with DeadlineExceeded after 10 minutes, or PermissionDenied if the provider refuses.
    Result<Authorization> wait_for_code(const std::string& state) const;

 private:
    explicit LoginCallback(UniqueFd listener) : listener_(std::move(listener)) {}
    UniqueFd listener_;
};

}  // namespace drover::cli
