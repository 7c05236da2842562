// SPDX-License-Identifier: Apache-2.0
// Finds and runs the plugins for secrets and host volumes, with the arguments and variables that Nomad gives
// them and no others. Everything here blocks, on any thread. Errors name the plugin and what it was asked.
#pragma once
#include <functional>

#include "base/clock.h"
#include "oneshot/output.h"

namespace drover::oneshot {

enum class Kind { Secrets, HostVolume };

constexpr int64_t kDefaultTimeoutNs = 60 * kSecond;

// Below the data directory, unless the agent's configuration names others.
constexpr const char* kCommonPluginDir = "/common_plugins";
constexpr const char* kHostVolumePluginDir = "/host_volume_plugins";
constexpr const char* kSecretsFolder = "/secrets";  // below that of common plugins

// What each executable in the folder says to `fingerprint`, by its name. A missing folder has none.
std::map<std::string, Result<std::string>> versions(Kind kind, const std::string& folder);

struct Call {
    std::string folder, plugin;
    StringMap environment = {};
    std::function<bool()> given_up = {};  // true: the plugin is ended
    int lock_fd = -1;                     // the plugin holds it as long as it runs
    int64_t timeout_ns = kDefaultTimeoutNs;
};

// The plugin does not outlive the calling thread. Nothing of its output but its "error" gets into an error.
Result<StringMap> fetch_secret(const Call& call, const std::string& path);

// These plugins go on when the caller is killed: half a file system is of no use to anybody.
Result<CreatedVolume> create_volume(const Call& call);
Status delete_volume(const Call& call);

}  // namespace drover::oneshot
