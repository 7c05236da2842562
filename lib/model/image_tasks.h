// SPDX-License-Identifier: Apache-2.0
// Rules for tasks that run container images, shared by servers and clients.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::model {

inline constexpr const char* kDockerDriver = "docker";
inline constexpr const char* kOciDriver = "oci";
// A node attribute, set to "oci" if that plugin runs the node's docker tasks.
inline constexpr const char* kDockerServedBy = "driver.docker.served_by";

// Returns true for the drivers that take the docker driver's task config.
inline bool takes_docker_config(std::string_view driver) {
    return driver == kDockerDriver || driver == kOciDriver;
}

// Returns the options that need a Docker daemon, such as `network_mode = "backend"`. If that depends on an
// interpolated value, the option is left for the driver to check.
std::vector<std::string> docker_daemon_options(const MapValue& config);

// Returns the task's `memory_hard_limit` in MB if that exceeds its memory and memory_max, and otherwise 0.
// Without memory oversubscription, a task has no memory_max.
int64_t raised_memory_limit(const Task& task, bool has_memory_max = true);
// Returns the task's `network_mode`, or an empty string.
std::string_view container_network_mode(const Task& task);

// Returns the name of the node attribute that lists the config keys which the driver needs for a prefetch.
std::string prefetch_attribute(std::string_view driver);
// Returns those keys of the task's config. The result is empty if the node's driver cannot prefetch.
MapValue prefetch_config(const Task& task, const Node& node);
// Returns true if templates, secrets or tokens add variables when the task starts.
bool has_runtime_variables(const Task& task);
// Returns true if any key or string, at any depth, contains "${".
bool has_interpolation(const MapValue& config);
bool has_interpolation(const Value& value);

}  // namespace drover::model
