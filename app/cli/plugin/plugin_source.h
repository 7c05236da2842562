// SPDX-License-Identifier: Apache-2.0
// The file or URL that `plugin install` gets a plugin from.
#pragma once
#include <string>

#include "base/result.h"
#include "cli/framework/command.h"

namespace drover::cli {

struct PluginSource {
    static Result<PluginSource> parse(const std::string& argument);

    // Copies the plugin to the new file `target`, makes it executable, and syncs it. Reports progress to
    // stderr.
    Status fetch(const std::string& target, Streams& io) const;

    std::string location;   // as given
    std::string shown;      // without credentials and query
    std::string file_name;  // safe to use in plugin_dir
    bool is_url = false;
};

}  // namespace drover::cli
