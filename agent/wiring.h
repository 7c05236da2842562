// SPDX-License-Identifier: Apache-2.0
// Builds the hook lists and hands each hook and runner the components that it uses. The agent and the test
// agent share this wiring; no hook or runner includes it.
#pragma once
#include "agent/alloc/alloc_runner.h"
#include "agent/alloc/hooks/factories.h"
#include "agent/task/hooks/factories.h"
#include "agent/task/hooks/init_hook.h"

namespace drover::agent {

class DeviceClaims;
class AcceleratorMonitor;
class NodeCheck;
class Prober;
class ReportedConditions;
class VolumeMonitor;

// All members are required. The referenced objects must outlive the runners.
struct AgentComponents {
    boost::asio::io_context& io;
    boost::asio::thread_pool &pool, &end_pool, &removal_pool;
    Store& store;
    UserPool& users;
    LogCollector& logs;
    AllocNetworks& networks;
    Artifacts& artifacts;
    ports::ClusterPort& cluster;
    ports::TaskSockets& sockets;
    NodeServices& services;
    Csi& csi;
    ConsulClient::All consuls;
    VaultClient::All vaults;
    std::shared_ptr<Tokens> tokens;
    const http::Client& peers;
    DriverLookup driver;
    NodeSource node;
    ReserveDevices reserve;
    DeviceFault device_fault;
    const agentconfig::Client& client;
    std::string region, boot_id;
    std::string logd_binary = {};             // needed only for tasks with `logs.output`
    DeviceClaims* device_claims = nullptr;    // without it, devices are neither prepared nor released
    Prober* prober = nullptr;                 // without it, users are looked up in this process
    VolumeMonitor* volume_monitor = nullptr;  // without it, host volumes are neither checked nor prepared
    AcceleratorMonitor* gpus = nullptr;       // without these two, no check runs between allocations
    NodeCheck* node_check = nullptr;
    ReportedConditions* conditions = nullptr;  // without it, hooks report no conditions
    std::string libexec_dir = {};              // these two are needed only for tasks with an `init` block
    DeviceStatsSource device_stats = {};
};

// Builds the dependencies of the allocation runners. The result must be destroyed before `agent.io`.
std::unique_ptr<AllocRunner::Deps> wire_runners(const AgentComponents& agent);

}  // namespace drover::agent
