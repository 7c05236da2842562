// SPDX-License-Identifier: Apache-2.0
// The free-form `options` of the client's configuration.
#pragma once
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

// One that is a list with commas.
inline std::vector<std::string> list_option(const agentconfig::Client& client, const std::string& key) {
    const auto found = client.options().find(key);
    std::vector<std::string> names;
    if (found != client.options().end() && !found->second.empty())
        for (const auto& name : split(found->second, ',')) names.emplace_back(trim(name));
    return names;
}

}  // namespace drover::agent
