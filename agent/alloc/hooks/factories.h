// SPDX-License-Identifier: Apache-2.0
// Factories for the allocation hooks. Each returns null if the allocation does not need the hook. A hook may
// keep references to its factory's arguments.
#pragma once
#include <boost/asio/thread_pool.hpp>

#include "agent/alloc/hooks/hooks.h"
#include "agent/host/driver.h"
#include "http/client.h"
#include "ports/cluster_port.h"

namespace drover::agent {

class AllocNetworks;
class AcceleratorMonitor;
class NodeCheck;
class Tokens;
struct Csi;
struct NodeServices;

struct HandoverDeps {
    ports::ClusterPort& cluster;
    const http::Client& peers;  // for requests to other agents
    std::string node_secret, alloc_root;
};

struct NetworkDeps {
    boost::asio::thread_pool& pool;
    AllocNetworks& networks;
    DriverLookup driver;
    NodeSource node;
    std::string region;
    std::string alloc_root;  // the directory that contains all allocations
};

struct GroupServiceDeps {
    NodeServices& services;
    std::shared_ptr<Tokens> tokens;
    NodeSource node;
    std::string region;
};

std::shared_ptr<LifecycleHook> make_handover_hook(AllocControl& control, const HandoverDeps& deps);
std::shared_ptr<LifecycleHook> make_node_check_hook(AllocControl& control, AcceleratorMonitor* gpus,
                                                    NodeCheck* check);
std::shared_ptr<LifecycleHook> make_csi_hook(AllocControl& control, Csi& csi);
std::shared_ptr<LifecycleHook> make_network_hook(AllocControl& control, const NetworkDeps& deps);
std::shared_ptr<LifecycleHook> make_transparent_hook(AllocControl& control, AllocNetworks& networks,
                                                     const NodeSource& node);
std::shared_ptr<LifecycleHook> make_group_services_hook(AllocControl& control, const GroupServiceDeps& deps);

// Tears down an allocation's network, even an incomplete or orphaned one, and calls `done` on any thread.
// Idempotent. `networks` must outlive the operation.
void remove_alloc_network(const AllocNetworks& networks, DriverLookup find_driver,
                          const std::string& alloc_id, std::function<void(Status)> done);
// Starts to remove the networks of all allocations for which `is_known` returns false.
void remove_unknown_networks(const AllocNetworks& networks, const DriverLookup& find_driver,
                             const std::function<bool(const std::string& alloc_id)>& is_known);

}  // namespace drover::agent
