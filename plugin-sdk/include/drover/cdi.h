// SPDX-License-Identifier: Apache-2.0
// Resolves a task's Container Device Interface (CDI) devices. Part of the optional component Drover::CDI.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "drover/types.h"

namespace drover::sdk {

struct CdiDeviceNode {
    std::string path, host_path;
    std::string type;         // "b", "c", "u" or "p"; empty: that of host_path
    std::string permissions;  // a subset of "rwm"; empty: no access
    std::optional<uint32_t> major, minor, mode, uid, gid;
};

struct CdiMount {
    std::string host_path, container_path;
    std::string type;                  // a file system, such as "tmpfs"; empty for a bind mount
    std::vector<std::string> options;  // without "bind" and "rbind"
};

struct CdiHook {
    std::string stage;  // an OCI hook name, such as "createContainer"
    std::string path;
    std::vector<std::string> args, env;
    std::optional<uint32_t> timeout_s;
};

// The changes that a task needs in order to use its devices. A driver that cannot apply one must fail the
// start.
struct CdiEdits {
    std::vector<std::string> env;  // "NAME=value"; later entries win
    std::vector<CdiDeviceNode> nodes;
    std::vector<CdiMount> mounts;
    std::vector<CdiHook> hooks;
    std::vector<uint32_t> groups;  // additional group IDs
};

// Looks up TaskConfig::cdi_devices in /etc/cdi and /var/run/cdi, and merges their edits. Reads nothing if the
// task has none. Thread-safe.
Result<CdiEdits> resolve_cdi_devices(const TaskConfig& task);

}  // namespace drover::sdk
