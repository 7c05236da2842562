// SPDX-License-Identifier: Apache-2.0
// Builds a task's TaskContext, for a new start or for an instance that already runs. It holds the two inputs
// that outlast an instance: the allocation's network, and the task's dynamic user, which is leased once and
// kept for the life of the allocation.
#pragma once
#include <memory>
#include <optional>

#include "agent/allocdir/user_pool.h"
#include "agent/task/managed_task.h"

namespace drover::agent {

class TaskContextBuilder {
 public:
    explicit TaskContextBuilder(ManagedTask& task) : task_(task) {}

    // Sets the network of later contexts. Without one, the task uses the host's.
    void set_network(std::optional<sdk::NetworkIsolation> network) { network_ = std::move(network); }
    // Leases a dynamic user if the task needs one and has none yet.
    Status lease_user(const sdk::Capabilities& capabilities);
    // Leases the dynamic user that a loaded record names, if any.
    void restore_user();

    // Returns the context that the first hook receives.
    TaskContext initial(sdk::Capabilities capabilities) const;
    // Rebuilds the context that the hooks produced for the current instance.
    std::shared_ptr<TaskContext> rebuild(sdk::Capabilities capabilities) const;

 private:
    ManagedTask& task_;
    std::optional<sdk::NetworkIsolation> network_;
    std::optional<UserPool::Lease> user_;
};

}  // namespace drover::agent
