// SPDX-License-Identifier: Apache-2.0
// Reads a task's driver config without its schema.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::model {

// Returns the values at a path such as "mount.type", with lists flattened. Job files store blocks as lists.
inline std::vector<const Value*> config_values(const MapValue& config, std::string_view path) {
    const size_t dot = path.rfind('.');
    std::vector<const Value*> values;
    const auto add = [&, key = std::string(path.substr(dot + 1))](const MapValue& block) {
        const auto found = block.fields().find(key);
        if (found == block.fields().end() || found->second.has_null_value()) return;
        if (!found->second.has_list_value()) values.push_back(&found->second);
        for (const auto& value : found->second.list_value().values()) values.push_back(&value);
    };
    if (dot == std::string_view::npos)
        add(config);
    else
        for (const auto* block : config_values(config, path.substr(0, dot))) add(block->map_value());
    return values;
}

}  // namespace drover::model
