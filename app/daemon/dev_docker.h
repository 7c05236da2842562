// SPDX-License-Identifier: Apache-2.0
// Lets a -dev agent run docker jobs on a host without Docker.
#pragma once
#include <string>

#include "proto/agent/config.pb.h"

namespace drover::daemon {

// Sets client.docker_driver to "oci" if it is unset and no daemon listens at the docker plugin's endpoint.
// Returns a notice for the user, or "" if nothing changed.
std::string use_oci_without_daemon(agentconfig::AgentConfig& config);

}  // namespace drover::daemon
