// SPDX-License-Identifier: Apache-2.0
// Helpers for the files in an OCI bundle's directory. It is inside the driver's state directory, which no
// task can access.
#pragma once
#include "drivers/bundle/bundle.h"
#include "drover/types.h"

namespace drover::drivers::oci {

// This file exists in the bundle if the container has poststop hooks.
inline constexpr char kPoststopMarker[] = "poststop";

// Writes the bundle's config.json. If the path `secret` is not empty, the content is written there instead,
// and config.json becomes a symlink to it. Each bind mount keeps the restrictions of its source's mount.
Status write_config(const std::string& dir, const std::string& secret, Bundle bundle);

// Creates the directory for what the task can write: its root and writable layers. That is the bundle's `dir`
// itself, unless the task has a scratch directory.
Result<std::string> make_writable_dir(const std::string& dir, const sdk::TaskConfig& task);
// Returns that directory from the bundle alone.
std::string writable_dir(const std::string& dir);

// Writes `text` to a file in `dir`, and adds a read-only mount of it at /etc/<name> in the container.
Status add_etc_file(const std::string& dir, const std::string& name, const std::string& text, Bundle& bundle);

// Returns the names of a host for /etc/hosts: the given one and, if that has a domain, its first label.
std::string host_names(const std::string& hostname);

// Checks an absolute path, or its nearest parent that exists.
bool is_on_overlayfs(std::string path);
// Fails if the directory's file system cannot hold overlay layers.
Status check_layers(const std::string& dir);

// Returns the last error in the OCI runtime's JSON log at `path`, or an empty string if there is none.
std::string last_error(const std::string& path);

}  // namespace drover::drivers::oci
