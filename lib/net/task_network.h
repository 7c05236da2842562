// SPDX-License-Identifier: Apache-2.0
// A private network for one task, like a container's on Docker's default bridge. `dir` is an existing
// directory that only root can write to. It holds the namespace mount and a record of the endpoint. All
// functions block, and are thread-safe for different directories.
#pragma once
#include <string>

#include "base/result.h"
#include "net/endpoint.h"

namespace drover::net {

inline constexpr const char* kTaskBridgeName = "drover0";
inline constexpr const char* kTaskBridgeSubnet = "172.26.80.0/20";

struct TaskNetwork {
    std::string netns;  // path of the namespace
    Addresses addresses;
};

// Replaces any earlier network in `dir`, and leaves nothing behind on failure. Returns AlreadyExists if a
// host port is in use.
Result<TaskNetwork> create_task_network(const std::string& dir, const Endpoint& endpoint);

// Idempotent. Also cleans up after an interrupted create_task_network() or a reboot.
Status remove_task_network(const std::string& dir);

}  // namespace drover::net
