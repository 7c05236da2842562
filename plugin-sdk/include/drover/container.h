// SPDX-License-Identifier: Apache-2.0
// A complete driver whose tasks run in containers, as those of the exec driver do. It enforces every
// isolation level, and needs runc or crun on the node. Link Drover::Container.
#pragma once
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "drover/hclspec.h"
#include "drover/types.h"

namespace drover::sdk {

struct ContainerPlugin {
    std::string name, version;
    HclSpec task_schema;  // the exec driver's keys are added, except for `command` and `args`
    // Returns a task's program and arguments, with paths as the container sees them. It runs as root on the
    // host, for several tasks at once, so it must not open a path that the job chose.
    std::function<Result<std::vector<std::string>>(const TaskConfig&)> command;

    // The rest is optional, and the functions can run concurrently.
    HclSpec config_schema = {};  // the driver's keys in the plugin block, beside the exec driver's
    // Receives the plugin block, as Driver::set_config() does.
    std::function<Status(std::string_view msgpack)> set_config = {};
    // Reports whether the driver's own programs are usable. It is called only where containers work, and its
    // attributes are added to theirs.
    std::function<Fingerprint()> fingerprint = {};
    // Returns more files or directories of the host for a task. As for `command`, the job must not choose
    // them.
    std::function<Result<std::vector<Mount>>(const TaskConfig&)> mounts = {};
};

// Like serve(): call it from main(), and return its result.
int serve_container_driver(int argc, char** argv, const ContainerPlugin& plugin);

}  // namespace drover::sdk
