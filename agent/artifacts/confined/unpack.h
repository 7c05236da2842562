// SPDX-License-Identifier: Apache-2.0
// Unpacks what somebody else packed, by libarchive.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"

namespace drover::confined {

struct Unpack {
    std::string format;      // "tar" or "zip", or "raw": one file that is only compressed
    std::string name;        // of that one
    uint64_t bytes_max = 0;  // of all files together; 0: no limit, as the next
    uint64_t files_max = 0;
};

// From the descriptor into the current directory. Only files, directories and links; nothing is written
// through a link. An entry that exceeds a limit is refused at its header. An error names the entry.
Status unpack(int archive, const Unpack& what);

}  // namespace drover::confined
