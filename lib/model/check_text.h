// SPDX-License-Identifier: Apache-2.0
// Describes a failing health check to a user.
#pragma once
#include <string>
#include <string_view>

namespace drover::model {

// Names the check and its service, and appends the check's output. An HTML page is reduced to the start of
// its text.
std::string failing_check_text(std::string_view service, std::string_view check, std::string_view output);

}  // namespace drover::model
