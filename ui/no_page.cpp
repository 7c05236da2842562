// SPDX-License-Identifier: Apache-2.0
// What a build without the page has in place of the bundle.
#include "ui/page.h"

namespace drover::ui {

std::span<const api::PageFile> page_files() {
    return {};
}

}  // namespace drover::ui
