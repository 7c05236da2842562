// SPDX-License-Identifier: Apache-2.0
// Finds mistakes in container tasks when a job is submitted.
#pragma once
#include <string>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::model {

struct ConfigError {
    std::string key;  // in the task's config block
    std::string message;
};

// Returns the options with which the docker and oci drivers would refuse the task on every node. Values with
// interpolation are left to the node.
std::vector<ConfigError> container_config_errors(const TaskGroup& group, const Task& task);

// Adds a warning for each port that is meant for a container, but that no task publishes.
void warn_unpublished_ports(const TaskGroup& group, std::vector<std::string>& warnings);

}  // namespace drover::model
