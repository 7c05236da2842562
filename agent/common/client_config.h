// SPDX-License-Identifier: Apache-2.0
// Helpers for the `client` configuration block: its free-form options and its directories.
#pragma once
#include <algorithm>
#include "base/files.h"
#include "base/strings.h"
#include "oneshot/plugins.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

// Parses an option that is a comma-separated list.
inline std::vector<std::string> list_option(const agentconfig::Client& client, const std::string& key) {
    const auto found = client.options().find(key);
    std::vector<std::string> names;
    if (found != client.options().end() && !found->second.empty())
        for (const auto& name : split(found->second, ',')) names.emplace_back(trim(name));
    return names;
}

// Returns driver.denylist. Denying docker also denies oci, unless the configuration asks for oci.
inline std::vector<std::string> denied_drivers(const agentconfig::Client& client) {
    auto denied = list_option(client, "driver.denylist");
    if (std::ranges::count(denied, "docker") > 0 && client.docker_driver() != "oci" &&
        std::ranges::count(list_option(client, "driver.allowlist"), "oci") == 0)
        denied.emplace_back("oci");
    return denied;
}

inline void complete_directories(agentconfig::Client& client, const std::string& data_dir) {
    for (const auto& [dir, fallback] :
         {std::pair(client.mutable_state_dir(), "/client"), std::pair(client.mutable_alloc_dir(), "/alloc"),
          std::pair(client.mutable_alloc_mounts_dir(), "/alloc_mounts"),
          std::pair(client.mutable_host_volumes_dir(), "/host_volumes"),
          std::pair(client.mutable_common_plugin_dir(), oneshot::kCommonPluginDir),
          std::pair(client.mutable_host_volume_plugin_dir(), oneshot::kHostVolumePluginDir)})
        if (dir->empty()) *dir = data_dir + fallback;
}

// Returns the directory of external plugins, or "" if the default one does not exist.
inline std::string external_plugin_dir(const std::string& configured, const std::string& data_dir) {
    if (!configured.empty()) return configured;
    return path_exists(data_dir + "/plugins") ? data_dir + "/plugins" : "";
}

// Returns the directory in which drivers record their tasks.
inline std::string task_state_dir(const agentconfig::Client& client) {
    return client.state_dir() + "/tasks";
}

inline std::string log_fifo_dir(const agentconfig::Client& client, const std::string& alloc_id) {
    return client.state_dir() + "/fifos/" + alloc_id;
}

inline Status make_directories(const agentconfig::Client& client, const std::string& data_dir) {
    if (data_dir.empty() || data_dir[0] != '/') {
        return make_error(Code::InvalidArgument, "data_dir must be an absolute path, found {:?}", data_dir);
    }
    // Mode 0711 lets non-root tasks reach their directories. Existing directories keep their modes.
    DROVER_CHECK(make_dirs(data_dir, 0711));
    DROVER_CHECK(make_dirs(client.state_dir(), 0700));
    DROVER_CHECK(make_dirs(task_state_dir(client), 0700));
    DROVER_CHECK(make_dirs(client.state_dir() + "/fifos", 0700));
    return make_dirs(client.alloc_dir(), 0711);
}

}  // namespace drover::agent
