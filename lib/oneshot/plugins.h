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

// Runs `fingerprint` on each executable in the directory, and returns the versions by name. A missing
// directory yields none.
std::map<std::string, Result<std::string>> versions(Kind kind, const std::string& folder);

struct Call {
    std::string folder, plugin;
    StringMap environment = {};
    std::function<bool()> given_up = {};  // polled; returning true terminates the plugin
    // a locked file that the plugin inherits, so the lock is held while it runs
    int lock_fd = -1;
    int64_t timeout_ns = kDefaultTimeoutNs;
};

// The plugin is killed if the calling thread exits. Errors include only the "error" field of its output.
Result<StringMap> fetch_secret(const Call& call, const std::string& path);

// Volume plugins keep running if the caller is killed, so that they leave no half-created file system.
Result<CreatedVolume> create_volume(const Call& call);
Status delete_volume(const Call& call);

}  // namespace drover::oneshot
