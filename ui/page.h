// SPDX-License-Identifier: Apache-2.0
// The files of the page, for the agent to hand to its HTTP server. build.mjs writes the definition; only the
// program `drover` is linked with it.
#pragma once
#include <span>

#include "api/routes/web_ui.h"

namespace drover::ui {

// Empty in a build without the page.
std::span<const api::PageFile> page_files();

}  // namespace drover::ui
