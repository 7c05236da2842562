// SPDX-License-Identifier: Apache-2.0
// Turns API errors into plain sentences, for the commands that need not print them as Nomad does.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::cli {

// Whether the agent refused the token without a reason.
bool is_plain_denial(const Error& error);

// Leaves the server's own message on one line, without the HTTP status. Adds the next step if the agent
// refused the token without a reason: `capability` is what the request needs.
Error plain_error(Error error, std::string_view capability = "read-job");

}  // namespace drover::cli
