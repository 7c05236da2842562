// SPDX-License-Identifier: Apache-2.0
// Consul's service mesh in a job: the tasks and ports that the servers add for `connect` blocks, and how an
// agent finds its way from such a task back to the service. Names are Nomad's.
#pragma once
#include <string>
#include <string_view>

#include "model/fwd.h"

namespace drover::model {

class Service;

// "proxy", "native", "ingress", "terminating" or "mesh"; empty when the service is not in the mesh.
std::string_view connect_role(const Service& service);
// The name of the proxy's task, and the label of its port unless the job names one.
std::string connect_name(const Service& service);
std::string connect_kind(const Service& service);  // what Task.Kind of its task is
std::string sidecar_port_label(const Service& service);
std::string mesh_lan_port_label(const Service& service);

// The service of the group that this task is the proxy of, or speaks the mesh for; else null.
const Service* connect_service_of(const TaskGroup& group, const Task& task);
// The one whose proxy takes all connections of the group; else null.
const Service* transparent_service_of(const TaskGroup& group);

// Adds the proxies' tasks, their ports and the paths of exposed checks. What a job has already, because it
// was read back from the servers, stays. Called by canonicalize(); validate() reports what cannot work.
void add_connect_parts(TaskGroup& group);

}  // namespace drover::model
