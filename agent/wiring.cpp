// SPDX-License-Identifier: Apache-2.0
#include "agent/wiring.h"

#include "agent/common/plugin_calls.h"
#include "agent/task/hooks/adoption_hook.h"
#include "agent/task/hooks/device_claim_hook.h"
#include "agent/task/hooks/host_volumes_hook.h"
#include "agent/task/hooks/log_output_hook.h"
#include "agent/task/hooks/user_hook.h"
#include "agent/task/shared_cores.h"
#include "agent/task/start_limiter.h"
#include "agent/task/task_reaper.h"
#include "agent/task/user_lookup_monitor.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// Returns a callable that takes `target` and calls `function(target, deps...)` with copies of `deps`.
template <class Function, class... Deps>
auto inject(Function function, Deps... deps) {
    return [=](auto& target) { return function(target, deps...); };
}

// Returns the task hooks in the order in which they run. The task's driver `config` block is decoded only
// after all of them, because it needs the final environment.
std::vector<Hook> task_hooks(const AgentComponents& agent) {
    const CredentialDeps credentials{agent.pool, agent.cluster, agent.tokens};
    const TaskSources sources{credentials, agent.consuls, agent.vaults};
    const ConnectDeps connect{agent.pool, agent.services, agent.tokens, agent.consuls, agent.node};
    std::shared_ptr<UserLookupMonitor> user_lookups;
    if (agent.prober && agent.conditions)
        user_lookups = std::make_shared<UserLookupMonitor>(agent.io, *agent.prober, *agent.conditions);
    return {
        {.name = "user",
         .make = inject(make_user_hook, agent.prober, user_lookups),
         .awaits = "the node's user database"},
        {.name = "env", .run = env_hook, .again_to_recover = true},
        {.name = "validate", .run = validate_hook, .failure = HookFailure::Validation},
        {.name = "adoption", .make = inject(make_adoption_hook, std::ref(agent.end_pool))},
        {.name = "device_claim",
         .make = inject(make_device_claim_hook, agent.device_claims),
         .failure = HookFailure::Node,
         .awaits = "the task's devices to be prepared"},
        {.name = "task_dir",
         .run = task_dir_hook,
         .failure = HookFailure::Node,
         .awaits = "the task's directory, volumes and devices"},
        {.name = "api_socket",
         .run = inject(api_socket_hook, std::ref(agent.sockets)),
         .failure = HookFailure::Node},
        {.name = "isolation", .run = isolation_hook},
        {.name = "resources", .run = resources_hook, .failure = HookFailure::Node, .again_to_recover = true},
        {.name = "network", .run = network_hook, .again_to_recover = true},
        {.name = "volumes", .run = volumes_hook, .again_to_recover = true},
        {.name = "devices", .run = inject(devices_hook, agent.reserve), .failure = HookFailure::Node},
        {.name = "dispatch_payload", .run = dispatch_payload_hook},
        {.name = "csi_plugin",
         .make = inject(make_csi_plugin_hook, std::ref(agent.csi)),
         .awaits = "the CSI plugin's setup"},
        {.name = "identity",
         .make = inject(make_identity_hook, credentials),
         .awaits = "the servers to sign a workload identity"},
        {.name = "vault", .make = inject(make_vault_hook, credentials), .awaits = "a Vault token"},
        {.name = "consul",
         .make = inject(make_consul_hook, credentials, agent.consuls),
         .awaits = "a Consul token"},
        {.name = "connect", .make = inject(make_connect_hook, connect), .awaits = "the service mesh"},
        {.name = "secrets",
         .make = inject(make_secrets_hook, sources, std::make_shared<PluginCalls>()),
         .awaits = "the task's secrets"},
        {.name = "artifacts",
         .make = inject(make_artifacts_hook, std::ref(agent.artifacts)),
         .failure = HookFailure::Download,
         .awaits = "the task's artifacts"},
        {.name = "templates",
         .make = inject(make_templates_hook, sources, agent.boot_id),
         .awaits = "the task's templates"},
        {.name = "logs",
         .run = inject(logs_hook, std::ref(agent.logs)),
         .failure = HookFailure::Node,
         .awaits = "the log collector"},
        {.name = "host_volumes",
         .make = inject(make_host_volumes_hook, agent.volume_monitor),
         .awaits = "the task's host volumes"},
        {.name = "log_output",
         .make = inject(make_log_output_hook, std::ref(agent.pool), agent.node, agent.logd_binary),
         .awaits = "the volume of logs.output"},
        {.name = "init",
         .make = inject(make_init_hook, credentials, agent.libexec_dir),
         .awaits = "the run's environment"},
        {.name = "usage", .make = inject(make_usage_hook, agent.device_stats)},
        {.name = "device_health", .make = inject(make_device_health_hook, agent.device_fault)},
        {.name = "gang_port", .make = make_gang_port_hook},
        {.name = "services", .make = inject(make_services_hook, std::ref(agent.services), agent.tokens)},
    };
}

std::vector<AllocHook> alloc_hooks(const AgentComponents& agent) {
    const HandoverDeps handover{agent.cluster, agent.peers, agent.node()->secret_id(),
                                agent.client.alloc_dir()};
    const NetworkDeps network{agent.pool, agent.networks, agent.driver,
                              agent.node, agent.region,   agent.client.alloc_dir()};
    const GroupServiceDeps services{agent.services, agent.tokens, agent.node, agent.region};
    return {
        // Runs first, because the allocations that this one replaces may still hold volumes and ports.
        {"handover", inject(make_handover_hook, handover)},
        {"node_check", inject(make_node_check_hook, agent.gpus, agent.node_check)},
        {"csi", inject(make_csi_hook, std::ref(agent.csi))},
        {"network", inject(make_network_hook, network), HookBlame::Node},
        {"transparent_proxy", inject(make_transparent_hook, std::ref(agent.networks), agent.node)},
        {"services", inject(make_group_services_hook, services)},
    };
}

}  // namespace

std::unique_ptr<AllocRunner::Deps> wire_runners(const AgentComponents& agent) {
    TaskDeps tasks{.hooks = task_hooks(agent),
                   .pool = agent.pool,
                   .end_pool = agent.end_pool,
                   .store = agent.store,
                   .users = agent.users,
                   .logs = agent.logs,
                   .sockets = agent.sockets,
                   .tokens = agent.tokens,
                   .cores = std::make_shared<SharedCores>(*agent.node()),
                   .start_limiter = std::make_shared<StartLimiter>(agent.io),
                   .reaper = std::make_shared<TaskReaper>(agent.io, agent.driver, agent.client.state_dir()),
                   .driver = agent.driver,
                   .node = agent.node,
                   .client = agent.client,
                   .region = agent.region,
                   .boot_id = agent.boot_id};
    return std::make_unique<AllocRunner::Deps>(AllocRunner::Deps{.hooks = alloc_hooks(agent),
                                                                 .tasks = std::move(tasks),
                                                                 .io = agent.io,
                                                                 .pool = agent.pool,
                                                                 .removal_pool = agent.removal_pool,
                                                                 .store = agent.store,
                                                                 .logs = agent.logs,
                                                                 .services = agent.services,
                                                                 .tokens = agent.tokens,
                                                                 .client = agent.client,
                                                                 .boot_id = agent.boot_id});
}

}  // namespace drover::agent
