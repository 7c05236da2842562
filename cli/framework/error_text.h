// SPDX-License-Identifier: Apache-2.0
// Rewrites error messages for people. The API and its client wrap errors as Nomad does, because scripts match
// that text; a terminal shows them without the wrappers.
#pragma once
#include <string>
#include <string_view>

namespace drover::cli {

// Removes the HTTP status and the gRPC prefix that surround the agent's own message.
std::string without_status(std::string_view text);

// Removes all wrappers, and adds a line with the next step if the error is of a common kind. Returns other
// text unchanged. `profile_address` is the address in the user's CLI profile, if there is one.
std::string error_for_terminal(std::string_view text, std::string_view profile_address = "");

}  // namespace drover::cli
