// SPDX-License-Identifier: Apache-2.0
// Records the source locations of the keys in a free-form `config` block. The block is validated against a
// plugin's schema only after the syntax tree is gone, so validation errors need these locations to point into
// the file.
#pragma once
#include <map>
#include <string>

namespace drover::hcl {
struct Block;
}

namespace drover::jobspec {

// Maps a path such as "volume[1].path" to a location such as "web.hcl:29,5-23". The empty path is the whole
// block.
using ConfigPlaces = std::map<std::string, std::string>;
ConfigPlaces config_locations(const hcl::Block& config);

// Returns the locations for all tasks of a job file, with paths prefixed by "GROUP/TASK/". Omits the output
// of `dynamic` blocks.
ConfigPlaces task_config_locations(const std::string& text, const std::string& filename);

}  // namespace drover::jobspec
