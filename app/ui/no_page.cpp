// SPDX-License-Identifier: Apache-2.0
// Provides an empty list of web UI files, for a build without the web UI.
#include "ui/page.h"

namespace drover::ui {

std::span<const api::PageFile> page_files() {
    return {};
}

}  // namespace drover::ui
