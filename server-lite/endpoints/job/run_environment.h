// SPDX-License-Identifier: Apache-2.0
// Encrypts a run's private environment for the log, and decrypts it for the nodes that run it.
#pragma once
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/key_rotator.h"

namespace drover::server {

struct EnvironmentKeys {
    const Keyring& keyring;
    DutyRef<KeyRotator> rotator;
};

// Yields `upsert` with the entries as its job's private environment.
void add_private_environment(Replica& replica, const EnvironmentKeys& keys, cmd::JobUpsert upsert,
                             std::string entries, Reply<cmd::JobUpsert> done);
void register_run_environment_endpoint(Endpoints& e, const Keyring& keyring);

}  // namespace drover::server
