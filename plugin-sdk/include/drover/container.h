// SPDX-License-Identifier: Apache-2.0
// A complete driver whose tasks run in containers, as those of the exec driver do. It enforces every
// isolation level, and needs runc on the node. Link Drover::Container.
#pragma once
#include <functional>
#include <string>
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
};

// Like serve(): call it from main(), and return its result.
int serve_container_driver(int argc, char** argv, const ContainerPlugin& plugin);

}  // namespace drover::sdk
