// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/pause_image.h"
#include "drivers/docker/single_tar.h"

#include <cstring>
#include <string_view>

#include <fmt/format.h>

asm(".section .rodata\n"
    "drover_pause_begin:\n"
    ".incbin \"" DROVER_PAUSE_FILE
    "\"\n"
    "drover_pause_end:\n"
    ".previous\n");
extern "C" const char drover_pause_begin[] __attribute__((visibility("hidden")));
extern "C" const char drover_pause_end[] __attribute__((visibility("hidden")));

namespace drover::drivers {

std::string pause_image_tar() {
    const std::string_view program(drover_pause_begin,
                                   static_cast<size_t>(drover_pause_end - drover_pause_begin));
    return tar_of_file("pause", 0755, program);
}

}  // namespace drover::drivers
