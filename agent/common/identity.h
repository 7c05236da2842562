// SPDX-License-Identifier: Apache-2.0
// Who this client is across restarts: <data_dir>/client/{client-id,secret-id,cluster-id}, and the lock that
// keeps a second agent out. Used by agent.cpp, and by -dev to find what was abandoned.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::agent {

struct Identity {
    std::string node_id;
    std::string secret_id;
    std::string cluster_id;        // of the servers it was registered with last; empty: of none yet
    std::string instance_id = {};  // see lib/model/node_instance.h
};

// Reads both files, or makes them (durably, 0600). A file without a UUID is an error naming it.
// FailedPrecondition if the directory is a copy of one that still exists on this machine.
Result<Identity> load_identity(const std::string& client_dir, const std::string& boot_id);
Status save_cluster_id(const std::string& client_dir, const std::string& id);

// Held as long as the descriptor is open; FailedPrecondition when another agent has it.
Result<UniqueFd> lock_directory(const std::string& client_dir);

}  // namespace drover::agent
