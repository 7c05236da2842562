// SPDX-License-Identifier: Apache-2.0
// What every runner needs of the agent around it. One per agent, outlives all runners; everything in it may
// be used from any thread. Tests make their own, with fakes for drivers.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/host/driver.h"
#include "base/result.h"

namespace boost::asio {
class io_context;
class thread_pool;
}  // namespace boost::asio
namespace drover::agentconfig {
class Client;
}
namespace drover::http {
class Client;
}
namespace drover::model {
class AllocatedDeviceResource;
class Node;
}  // namespace drover::model
namespace drover::ports {
class ClusterPort;
class TaskSockets;
}  // namespace drover::ports
namespace drover::sdk {
struct DeviceReservation;
}

namespace drover::agent {

class AllocNetworks;
class Artifacts;
class ConsulClient;
class LogdClient;
class SharedCores;
class StartLimiter;
class Store;
class Tokens;
class UserPool;
class VaultClient;
struct Csi;
struct NodeServices;

struct RunnerContext {
    boost::asio::io_context& io;
    boost::asio::thread_pool& pool;  // for what blocks
    // The same for ends: were they to wait behind the starts of a thousand tasks, all would be alive at once.
    boost::asio::thread_pool& end_pool;
    boost::asio::thread_pool& removal_pool;  // allocations may leave millions of files: no task waits for that
    Store& store;
    UserPool& users;
    LogdClient* logd = nullptr;  // null: no log collection (tests)
    AllocNetworks* networks = nullptr;  // null: only the host's network (tests)
    Artifacts* artifacts = nullptr;     // null: no task has any (tests)
    ports::ClusterPort* cluster = nullptr;    // for what templates ask; null: nobody answers (tests)
    ports::TaskSockets* sockets = nullptr;    // of tasks, for the API; null: they have none (tests)
    std::shared_ptr<SharedCores> cores = {};  // null: no task is kept from reserved cores (tests)
    NodeServices* services = nullptr;         // null: none are registered or checked (tests)
    Csi* csi = nullptr;                       // null: no storage plugins (tests)
    std::map<std::string, std::shared_ptr<const ConsulClient>> consuls = {};  // by name
    std::map<std::string, std::shared_ptr<const VaultClient>> vaults = {};    // by name
    std::shared_ptr<Tokens> tokens = {};             // null: no task gets any (tests)
    std::shared_ptr<const http::Client> peers = {};  // asks the agents of other nodes; null: nobody (tests)
    std::shared_ptr<StartLimiter> turns = {};        // null: every task is prepared at once (tests)
    std::function<Result<std::shared_ptr<Driver>>(const std::string& name)> driver;
    std::function<std::shared_ptr<const model::Node>()> node;  // as it is now
    // What a task needs to use the devices it was given; blocks. Null: no devices (tests).
    std::function<Result<sdk::DeviceReservation>(const model::AllocatedDeviceResource&)> reserve;
    std::function<std::string(const model::AllocatedDeviceResource&)> device_trouble =
        {};  // empty: it can go on

    std::string alloc_root;   // <alloc_dir>
    std::string mounts_root;  // <alloc_mounts_dir>: what drivers with unveiled paths show
    std::string fifo_root;    // <data_dir>/client/fifos
    std::string task_root;    // <data_dir>/client/tasks: what drivers keep to find their tasks
    std::string region;
    std::string cgroup_parent;
    const agentconfig::Client& client;  // the agent's configuration
    std::string boot_id;  // of the machine now
};

}  // namespace drover::agent
