// SPDX-License-Identifier: Apache-2.0
// Source locations of the keys in a free-form `config` block. The block is validated later against a plugin's
// schema, when only its values are left, and errors should still point into the file.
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
