// SPDX-License-Identifier: Apache-2.0
// The error of work that a stopping server refuses or abandons. API clients then try another server.
#pragma once
#include "base/error_reason.h"

namespace drover::server {

inline Error shutdown_error() {
    return make_error(Code::Cancelled, ErrorReason::ShuttingDown, "the server is shutting down");
}

}  // namespace drover::server
