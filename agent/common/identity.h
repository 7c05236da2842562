// SPDX-License-Identifier: Apache-2.0
// The client's persistent identity, stored in <data_dir>/client/{client-id,secret-id,cluster-id}, and the
// lock that keeps a second agent out of that directory. -dev mode also uses the lock to detect abandoned
// directories.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::agent {

struct Identity {
    std::string node_id;
    std::string secret_id;
    std::string cluster_id;        // the cluster that the node last registered with; empty if it never has
    std::string instance_id = {};  // see lib/model/node_instance.h
};

// Reads the identity files, and creates client-id and secret-id (durably, mode 0600) if they are missing.
// Fails if a file does not contain a UUID. Returns FailedPrecondition if the directory is a copy of one that
// still exists on this machine.
Result<Identity> load_identity(const std::string& client_dir, const std::string& boot_id);
Status save_cluster_id(const std::string& client_dir, const std::string& id);

// Locks the directory until the returned descriptor is closed. Returns FailedPrecondition if another agent
// holds the lock.
Result<UniqueFd> lock_directory(const std::string& client_dir);

}  // namespace drover::agent
