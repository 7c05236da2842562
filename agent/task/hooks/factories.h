// SPDX-License-Identifier: Apache-2.0
// Factories for a task's lifecycle hooks. Each returns null if the task does not need the hook. A hook may
// keep references to its factory's arguments.
#pragma once
#include <boost/asio/thread_pool.hpp>

#include "agent/integrations/consul/client.h"
#include "agent/integrations/vault/client.h"
#include "agent/task/hooks/hook.h"
#include "ports/cluster_port.h"

namespace drover::agent {

class Artifacts;
class PluginCalls;
class ServiceSet;
class Tokens;
struct Csi;
struct NodeServices;

// Dependencies of the hooks that obtain and store a task's credentials.
struct CredentialDeps {
    boost::asio::thread_pool& pool;
    ports::ClusterPort& cluster;
    std::shared_ptr<Tokens> tokens;
};

// The data sources of templates and secret blocks.
struct TaskSources : CredentialDeps {
    ConsulClient::All consuls;
    VaultClient::All vaults;
};

struct ConnectDeps {
    boost::asio::thread_pool& pool;
    NodeServices& services;
    std::shared_ptr<Tokens> tokens;
    ConsulClient::All consuls;
    NodeSource node;
};

// Returns why a task can no longer use these devices, or "" if it can.
using DeviceFault = std::function<std::string(const model::AllocatedDeviceResource&)>;

std::shared_ptr<LifecycleHook> make_csi_plugin_hook(TaskControl& control, Csi& csi);
std::shared_ptr<LifecycleHook> make_identity_hook(TaskControl& control, const CredentialDeps& deps);
std::shared_ptr<LifecycleHook> make_vault_hook(TaskControl& control, const CredentialDeps& deps);
std::shared_ptr<LifecycleHook> make_consul_hook(TaskControl& control, const CredentialDeps& deps,
                                                const ConsulClient::All& consuls);
std::shared_ptr<LifecycleHook> make_connect_hook(TaskControl& control, const ConnectDeps& deps);
std::shared_ptr<LifecycleHook> make_secrets_hook(TaskControl& control, const TaskSources& sources,
                                                 const std::shared_ptr<PluginCalls>& plugin_calls);
std::shared_ptr<LifecycleHook> make_artifacts_hook(TaskControl& control, Artifacts& artifacts);
std::shared_ptr<LifecycleHook> make_templates_hook(TaskControl& control, const TaskSources& sources,
                                                   const std::string& boot_id);
std::shared_ptr<LifecycleHook> make_device_health_hook(TaskControl& control, const DeviceFault& device_fault);
std::shared_ptr<LifecycleHook> make_gang_port_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_services_hook(TaskControl& task, NodeServices& services,
                                                  const std::shared_ptr<Tokens>& tokens);

// Returns a service set whose script checks run in the task, and whose check_restart restarts it.
std::shared_ptr<ServiceSet> make_task_services(TaskControl& task, NodeServices& services,
                                               const std::shared_ptr<Tokens>& tokens);

}  // namespace drover::agent
