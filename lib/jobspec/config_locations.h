// SPDX-License-Identifier: Apache-2.0
// Where the parts of a free-form `config` block were written, for whoever finds a mistake in it later: a
// plugin's schema is known only to agents and servers, and they get values, not files.
#pragma once
#include <map>
#include <string>

namespace drover::hcl {
struct Block;
}

namespace drover::jobspec {

// By path in the config ("volume[1].path"; "": the whole block): "web.hcl:29,5-23".
using ConfigPlaces = std::map<std::string, std::string>;
ConfigPlaces config_locations(const hcl::Block& config);

// Of all tasks of a job file; each path begins with "GROUP/TASK/". What `dynamic` blocks make has no place.
ConfigPlaces task_config_locations(const std::string& text, const std::string& filename);

}  // namespace drover::jobspec
