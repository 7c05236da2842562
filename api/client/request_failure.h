// SPDX-License-Identifier: Apache-2.0
// The detail of the API client's errors. Their messages are those of Nomad's client, which scripts match.
#pragma once
#include <string>
#include <string_view>

#include "http/failure.h"

namespace drover::api {

// The agent responded with an unsuccessful status.
struct ErrorResponse {
    int status = 0;
    std::string body;

    std::string message() const;
};

// A request to the agent got no complete response.
struct NoResponse {
    std::string address;
    drover::http::Failure failure;
    std::string message;
};

// The code follows from the status: 404 is NotFound, 403 is PermissionDenied, and so on.
Error response_error(int status, std::string_view body);
Error response_error(Code code, int status, std::string_view body);

// Marks an error of the HTTP client as a failure to reach the agent at `address`.
Error no_response_error(Error error, const std::string& address);

inline constexpr std::string_view kUnknownOutcome =
    "It is not known whether the change was applied. Check that before you try again.";
// Adds that text to the error of a write.
Error with_unknown_outcome(Error error);

}  // namespace drover::api
