// SPDX-License-Identifier: Apache-2.0
// Decompresses a layer in constant memory. Like Docker, it recognizes gzip, zstd, xz and bzip2 by the content
// and not by the media type, and passes anything else through.
#pragma once
#include <functional>
#include <string_view>

#include "base/result.h"

namespace drover::drivers::images {

using ByteSink = std::function<Status(std::string_view bytes)>;

// Reads `fd` to its end. While the file has an exclusive flock, waits for it to grow.
Status decompress_file(int fd, const ByteSink& sink);

}  // namespace drover::drivers::images
