// SPDX-License-Identifier: Apache-2.0
// Parses the options of a container task that mean the same on every node. The docker and oci drivers call
// these at a task's start, and the servers at a job's submission. Each error begins with the option's name.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover {

// A missing source is created.
struct ContainerBind {
    std::string source, target;
    std::string options;  // separated by commas: "ro,z"
};

struct ContainerUlimit {
    std::string name;
    int64_t soft = 0, hard = 0;  // -1: unlimited
};

// Parses an entry of `volumes`.
Result<ContainerBind> parse_container_volume(std::string_view text);
Result<ContainerUlimit> parse_container_ulimit(const std::string& name, std::string_view text);
Status check_container_work_dir(std::string_view path);
Status check_container_mount_target(std::string_view path);

// Returns true if the container uses the network of the host or of another container, and so ignores `ports`.
bool shares_container_network(std::string_view network_mode);
// Returns the error for an entry of `ports` that is none of the group's `labels`.
Error unknown_container_port(std::string_view entry, const std::vector<std::string>& labels);

}  // namespace drover
