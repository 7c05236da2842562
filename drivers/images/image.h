// SPDX-License-Identifier: Apache-2.0
// An unpacked container image, and the root file system that a task gets from it.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "base/directory.h"
#include "base/result.h"

namespace drover::drivers::images {

// The image's defaults for a container. All values are untrusted.
struct ImageConfig {
    std::string user, working_dir, stop_signal;
    std::vector<std::string> entrypoint, cmd;
    std::vector<std::string> env;            // "NAME=value"
    std::vector<std::string> volumes;        // paths
    std::vector<std::string> exposed_ports;  // "6379/tcp"
    std::map<std::string, std::string> labels;
};

struct Image {
    std::string id;                   // "sha256:...", the digest of the image's configuration
    std::vector<std::string> layers;  // absolute paths, lowest first, without repeats
    ImageConfig config;
};

// Mounts the image with an empty writable layer at `dir`/rootfs, and returns that path. Also uses
// `dir`/overlay, and replaces whatever an earlier call left in either. `dir` must be closed to other users,
// because images contain setuid programs.
Result<std::string> mount_root(const Image& image, const std::string& dir, Owner root_user = {});
// Like mount_root(), but keeps what writable_layer(`dir`) already contains.
Result<std::string> mount_overlay(const Image& image, const std::string& dir, Owner root_user = {});
// Returns the directory that receives the changes to that root.
std::string writable_layer(const std::string& dir);
// Unmounts the root and deletes the writable layer. Succeeds if there is neither.
Status unmount_root(const std::string& dir);

}  // namespace drover::drivers::images
