// SPDX-License-Identifier: Apache-2.0
// The web UI's files, which the agent's HTTP server serves. build.mjs generates the definition, and only the
// `drover` binary links it.
#pragma once
#include <span>

#include "api/routes/web_ui.h"

namespace drover::ui {

// Returns the web UI's embedded files, or an empty span in a build without the web UI.
std::span<const api::PageFile> page_files();

}  // namespace drover::ui
