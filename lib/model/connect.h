// SPDX-License-Identifier: Apache-2.0
// Consul Connect in jobs: adds the proxy tasks and ports for `connect` blocks, and maps such a task back to
// its service. Generated names match Nomad's.
#pragma once
#include <string>
#include <string_view>

#include "model/fwd.h"

namespace drover::model {

class Service;

// Returns the service's role in the mesh: "proxy", "native", "ingress", "terminating" or "mesh". Returns ""
// if the service is not in the mesh.
std::string_view connect_role(const Service& service);
// Returns the proxy task's name, which is also its default port label.
std::string connect_name(const Service& service);
std::string connect_kind(const Service& service);  // value for Task.Kind
std::string sidecar_port_label(const Service& service);
std::string mesh_lan_port_label(const Service& service);

// Returns the group service of a proxy task or Connect-native task, or null for other tasks.
const Service* connect_service_of(const TaskGroup& group, const Task& task);
// Returns the service that has a transparent proxy, or null.
const Service* transparent_service_of(const TaskGroup& group);

// Adds proxy tasks, their ports and the paths of exposed checks. Idempotent, so a stored job can be
// resubmitted. Called by canonicalize(); errors are left to validate().
void add_connect_parts(TaskGroup& group);

}  // namespace drover::model
