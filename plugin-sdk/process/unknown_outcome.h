// SPDX-License-Identifier: Apache-2.0
// Classifies the errors after which a call may or may not have taken effect.
#pragma once
#include "base/result.h"

namespace drover::sdk {

inline bool is_unanswered(const Error& error) {
    return error.code() == Code::Unavailable || error.code() == Code::DeadlineExceeded ||
           error.code() == Code::Cancelled;
}

// Makes the host repeat a call that got no response from the system behind the plugin.
inline Status retry_if_unanswered(Status status) {
    if (status || !is_unanswered(status.error())) return status;
    return std::move(status).error().with_retry(Retry::Yes);
}

}  // namespace drover::sdk
