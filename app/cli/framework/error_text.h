// SPDX-License-Identifier: Apache-2.0
// Words errors for people. Pipes get the wrappers of Nomad's client instead, because scripts match that text.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::cli {

// Returns the message without the HTTP status and the gRPC prefix that surround the agent's own words.
std::string without_status(const Error& error);

// Rewords `text`, which quotes `cause` if there is one, and adds a line with the next step if the error is of
// a common kind. `profile_address` is the address in the user's CLI profile, if there is one.
std::string error_for_terminal(std::string_view text, const Error* cause = nullptr,
                               std::string_view profile_address = "");

// Returns the usual remedy for a cause in a job's health, or an empty string.
std::string_view job_problem_advice(const std::string& description);

}  // namespace drover::cli
