// SPDX-License-Identifier: Apache-2.0
// The allocation's network: made before any task, removed after the last. Who makes the namespace (the agent,
// or a driver that insists) is asked of the drivers. What there is of it stands in the records of
// agent/network.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "agent/common/lifecycle_hook.h"

namespace drover::agent {

class AllocControl;
class AllocNetworks;
class Driver;

std::shared_ptr<LifecycleHook> make_network_hook(AllocControl& control);

// Detached, destroyed by the driver that made it (if one did), its record removed. Again is fine; what a
// crash left is found by the record. Also for what is left of an allocation that nobody knows any more.
// `done` on any thread. `networks` must outlive it.
void remove_alloc_network(const AllocNetworks& networks,
                          std::function<Result<std::shared_ptr<Driver>>(const std::string& name)> find_driver,
                          const std::string& alloc_id, std::function<void(Status)> done);

}  // namespace drover::agent
