// SPDX-License-Identifier: Apache-2.0
// Registers every RPC service, and passes each only the components that it uses.
#pragma once
#include "server-lite/auth/login/providers.h"
#include "server-lite/leader/leader.h"

namespace drover::server {

class Endpoints;
class WorkerPool;

struct EndpointDependencies {
    Keyring& keyring;
    KeyExchange* key_exchange;  // null if root keys are not shared with other servers
    const Membership& membership;
    IdentityProviders& providers;
    ServerMetrics& metrics;
    WorkerPool& workers;
    DutyRef<Leader> leader;
};

void register_endpoints(Endpoints& e, const EndpointDependencies& deps);

}  // namespace drover::server
