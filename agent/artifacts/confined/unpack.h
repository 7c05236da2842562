// SPDX-License-Identifier: Apache-2.0
// Unpacks untrusted archives with libarchive.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"

namespace drover::confined {

struct Unpack {
    std::string format;  // "tar", "zip", or "raw" for a single compressed file
    std::string name;    // output file name for "raw"
    // Limits on the total unpacked size and on the number of files. 0 means no limit.
    uint64_t bytes_max = 0;
    uint64_t files_max = 0;
};

// Unpacks into the current directory. Accepts only files, directories and links, and never writes through a
// link. An entry that exceeds a limit is refused at its header. Errors name the entry.
Status unpack(int archive, const Unpack& what);

}  // namespace drover::confined
