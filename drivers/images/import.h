// SPDX-License-Identifier: Apache-2.0
// Receives an image archive for `drover image import`, in constant memory.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/result.h"

namespace drover::drivers::images {

struct ReceivedArchive {
    UniqueFd file;  // in the format of `docker save`; it has no path, so a crash leaves nothing
    std::vector<std::string> names;  // fully qualified
};

// Copies a `docker save` or OCI archive, which may be compressed with gzip or zstd, to the file system of
// `dir`. `read` returns an empty string at the end. A non-empty `name` renames the archive's only image.
// `reserve_space` is called before each write.
Result<ReceivedArchive> receive_archive(const std::string& dir,
                                        const std::function<Result<std::string>()>& read,
                                        const std::string& name,
                                        const std::function<Status()>& reserve_space);

}  // namespace drover::drivers::images
