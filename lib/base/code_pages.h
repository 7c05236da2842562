// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace drover {

// Unmaps the program's code and constants, most of which only its startup needed. Pages that are used again
// return from the page cache, and the kernel can reclaim the others first. Does nothing under a debugger.
void release_code_pages();

}  // namespace drover
