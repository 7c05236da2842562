// SPDX-License-Identifier: Apache-2.0
// Applies a layer's tar archive to a root file system.
#pragma once
#include <string>

#include "base/result.h"

struct archive;

namespace drover::drivers::images {

// What the name of a tar entry asks for.
struct LayerPath {
    enum class Kind { Write, Whiteout, Opaque, Ignore };
    Kind kind = Kind::Ignore;
    std::string path;  // what to write, delete or empty: "." or "./a/b", never with ".."
};
Result<LayerPath> parse_layer_path(std::string_view name);

// Applies an uncompressed archive to the working directory, which must be the process's root: symlinks among
// an entry's parents are followed.
Status apply_layer(int tar_fd);

// These two steps have the same result, but the first does not need the lower layers. It extracts into an
// empty root, and fails at an entry whose effect depends on those layers, such as one below a directory that
// the archive has not listed. If there are whiteouts, it writes a journal. The second step applies that, once
// the root is an overlay of the lower layers.
Status extract_alone(int tar_fd, int journal_fd);
Status apply_whiteouts(int journal_fd);

Error archive_error(archive* source);

}  // namespace drover::drivers::images
