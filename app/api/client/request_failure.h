// SPDX-License-Identifier: Apache-2.0
// The detail of the API client's errors. Their messages are those of Nomad's client, which scripts match.
#pragma once
#include <string>
#include <string_view>

#include "base/error_reason.h"
#include "http/failure.h"

namespace drover::api {

struct HttpReply;

// The agent responded with an unsuccessful status.
struct ErrorResponse {
    int status = 0;
    std::string body;
    ErrorReason reason = ErrorReason::None;

    std::string message() const;
};

// A request to the agent got no complete response.
struct NoResponse {
    std::string address;
    drover::http::Failure failure;
    std::string message;
};

// The code follows from the status: 404 is NotFound, 403 is PermissionDenied, and so on.
Error response_error(const HttpReply& reply);
Error response_error(Code code, const HttpReply& reply);

// Returns the reason of any error of the API client, whether the agent or the client itself reported it.
ErrorReason request_reason(const Error& error);

// Marks an error of the HTTP client as a failure to reach the agent at `address`.
Error no_response_error(Error error, const std::string& address);

// Returns false if a request that failed for this cause certainly did not reach the agent.
bool may_have_arrived(drover::http::Cause cause);

inline constexpr std::string_view kUnknownOutcome =
    "It is not known whether the change was applied. Check that before you try again.";
// Adds that text to the error of a write.
Error with_unknown_outcome(Error error);

}  // namespace drover::api
