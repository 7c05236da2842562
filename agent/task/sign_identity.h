// SPDX-License-Identifier: Apache-2.0
// How a task proves to others who it is: by a token that the servers sign for it. Each call makes a fresh
// one, and nothing of it is kept here. For hooks of tasks: the hook `identity` gives such tokens to the task
// itself, others log in somewhere with them.
#pragma once
#include <cstdint>
#include <functional>
#include <string>

#include "base/result.h"

namespace drover::ports {
class ClusterPort;
}

namespace drover::agent {

class TaskControl;

struct Proof {
    std::string token;  // a JWT
    int64_t life_ns =
        0;  // from now on; ask for the next one after half of it. 0: good as long as the allocation
};

// `identity`: "default", the name of an `identity` block of the task, "vault_CLUSTER" or "consul_CLUSTER"
// (whose audience and life the servers' configuration says: vault.default_identity, consul.task_identity).
// `done` is called once, on any thread. An error with Retry::Yes: the servers could not be reached; ask again
// after a pause.
void prove_task(TaskControl& task, const std::string& identity, std::function<void(Result<Proof>)> done);

// The same for whatever runs here, in the words of the servers.
struct Bearer {
    std::string node_id, node_secret, alloc_id;
    std::string task, service;  // one of them
    std::string identity;
};
void prove(ports::ClusterPort& cluster, const Bearer& bearer, std::function<void(Result<Proof>)> done);

}  // namespace drover::agent
