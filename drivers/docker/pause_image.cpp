// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/pause_image.h"
#include "drivers/docker/single_tar.h"

#include <cstring>
#include <string_view>

#include <fmt/format.h>

#include "base/embedded_file.h"

DROVER_EMBEDDED_FILE(drover_pause_program, DROVER_PAUSE_FILE)

namespace drover::drivers {

std::string pause_image_tar() {
    return tar_of_file("pause", 0755, drover_pause_program());
}

}  // namespace drover::drivers
