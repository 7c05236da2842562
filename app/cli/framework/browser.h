// SPDX-License-Identifier: Apache-2.0
// Opens URLs in the user's browser.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::cli {

// Starts xdg-open, without waiting for the browser to exit.
Status open_in_browser(const std::string& url);

}  // namespace drover::cli
