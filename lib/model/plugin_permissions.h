// SPDX-License-Identifier: Apache-2.0
// Predicts whether a node's docker or oci plugin would refuse a task, from the attributes that
// drivers/container/permissions.h reports. The plugin's own check stays authoritative: an interpolated value,
// and a plugin that does not report its permissions, count as allowed here.
#pragma once
#include <string>
#include <string_view>

#include "proto/model/model.pb.h"

namespace drover::model {

// Returns the reason for the first option of the task that the node refuses, or an empty string. It
// depends only on the node's attributes.
std::string plugin_refusal(const Task& task, const Node& node);

// Returns true if the task publishes the group's port `label` from an oci bridge that has no IPv6 subnet.
bool publishes_from_ipv4_bridge(const TaskGroup& group, const Task& task, std::string_view label,
                                const Node& node);

}  // namespace drover::model
