// SPDX-License-Identifier: Apache-2.0
// Derives a node ID from the machine's UUID, for client.no_host_uuid = false.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::agent {

// Creates `client_dir`/client-id unless it exists. The ID is the one that Nomad derives on this machine.
Status store_host_node_id(const std::string& client_dir, const std::string& boot_id);

}  // namespace drover::agent
