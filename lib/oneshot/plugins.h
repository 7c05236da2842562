// SPDX-License-Identifier: Apache-2.0
// Finds and runs secret and host volume plugins, with the same arguments and environment as Nomad. All calls
// block and are thread-safe. Errors name the plugin and the operation.
#pragma once
#include <functional>

#include "base/clock.h"
#include "oneshot/output.h"

namespace drover::oneshot {

enum class Kind { Secrets, HostVolume };

constexpr int64_t kDefaultTimeoutNs = 60 * kSecond;

// Default plugin directories, relative to the data directory.
constexpr const char* kCommonPluginDir = "/common_plugins";
constexpr const char* kHostVolumePluginDir = "/host_volume_plugins";
constexpr const char* kSecretsFolder = "/secrets";  // inside the common plugin directory

// Runs each executable in `folder` with the argument `fingerprint`, and returns each plugin's version by
// name. Returns an empty map if the directory does not exist.
std::map<std::string, Result<std::string>> versions(Kind kind, const std::string& folder);

struct Call {
    std::string folder, plugin;
    StringMap environment = {};
    // Called periodically while the plugin runs. If it returns true, the plugin is terminated.
    std::function<bool()> given_up = {};
    // A descriptor of a locked file. The plugin inherits it, so the lock stays held as long as the plugin
    // runs.
    int lock_fd = -1;
    int64_t timeout_ns = kDefaultTimeoutNs;
};

// Runs a secret plugin to fetch the secret at `path`. The plugin is killed if the calling thread exits. Its
// output may contain secrets, so error messages quote only the output's "error" field.
Result<StringMap> fetch_secret(const Call& call, const std::string& path);

// These run a host volume plugin. The plugin keeps running if the calling process is killed, so that it
// leaves no half-created file system.
Result<CreatedVolume> create_volume(const Call& call);
Status delete_volume(const Call& call);

}  // namespace drover::oneshot
