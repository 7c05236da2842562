// SPDX-License-Identifier: Apache-2.0
// A Container Device Interface (CDI) specification, versions 0.3.0 to 1.1.0, and its parser.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::cdi {

struct DeviceNode {
    std::string path, host_path;
    std::string type;         // "b", "c", "u" or "p"; empty: that of host_path
    std::string permissions;  // a subset of "rwm"; empty: no access
    std::optional<uint32_t> major, minor, mode, uid, gid;
    friend bool operator==(const DeviceNode&, const DeviceNode&) = default;
};

struct Mount {
    std::string host_path, container_path;
    std::string type;                  // a file system, such as "tmpfs"; empty for a bind mount
    std::vector<std::string> options;  // without "bind" and "rbind"
    friend bool operator==(const Mount&, const Mount&) = default;
};

struct Hook {
    std::string stage;  // an OCI hook name, such as "createContainer"
    std::string path;
    std::vector<std::string> args, env;
    std::optional<uint32_t> timeout_s;
    friend bool operator==(const Hook&, const Hook&) = default;
};

// The changes that a container needs in order to use a device.
struct Edits {
    std::vector<std::string> env;  // "NAME=value"; later entries win
    std::vector<DeviceNode> nodes;
    std::vector<Mount> mounts;
    std::vector<Hook> hooks;
    std::vector<uint32_t> groups;
    std::string unsupported;  // a field that is set and valid, but that drover cannot apply

    // Sets the variables in a list of "NAME=value" entries.
    void apply_env(std::vector<std::string>& environment) const;
};

struct Spec {
    std::string kind;  // "vendor/class"
    Edits common;      // applied once if any of the devices is used
    std::map<std::string, Edits> devices;
};

// Parses JSON or YAML. Errors begin with the line number.
Result<Spec> parse_spec(std::string_view text);

// Checks that `kind` has the form "vendor/class".
Status check_kind(const std::string& kind);

}  // namespace drover::cdi
