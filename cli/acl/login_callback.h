// SPDX-License-Identifier: Apache-2.0
// Where a browser comes back to after a login elsewhere: an address of this machine that `drover login`
// listens on for as long as that takes.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::cli {

class LoginCallback {
 public:
    // `address`: HOST:PORT.
    static Result<LoginCallback> listen(const std::string& address);

    // Blocks until the browser brings the code of the login with this `state`; whoever else asks something is
    // sent away. DeadlineExceeded after some minutes; PermissionDenied with the provider's words when it
    // refuses.
    Result<std::string> wait_for_code(const std::string& state) const;

 private:
    explicit LoginCallback(UniqueFd listener) : listener_(std::move(listener)) {}
    UniqueFd listener_;
};

}  // namespace drover::cli
