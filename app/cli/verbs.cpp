// SPDX-License-Identifier: Apache-2.0
// Assembles the command table from the groups, the aliases, and each source file's list of commands.
#include "cli/agent/agent_flags.h"
#include "cli/doctor/doctor.h"
#include "cli/framework/command.h"
#include "cli/migrate/migrate_node.h"

namespace drover::cli {

std::vector<Command> acl_commands();
std::vector<Command> admission_commands();
std::vector<Command> alloc_commands();
std::vector<Command> alloc_copy_commands();
std::vector<Command> alloc_exec_commands();
std::vector<Command> alloc_file_commands();
std::vector<Command> alloc_port_forward_commands();
std::vector<Command> alloc_status_commands();
std::vector<Command> auth_method_commands();
std::vector<Command> autopilot_commands();
std::vector<Command> check_commands();
std::vector<Command> client_state_commands();
std::vector<Command> cluster_setup_commands();
std::vector<Command> complete_commands();
std::vector<Command> completion_commands();
std::vector<Command> config_validate_commands();
std::vector<Command> csi_commands();
std::vector<Command> debug_commands();
std::vector<Command> deployment_commands();
std::vector<Command> enrollment_commands();
std::vector<Command> federate_commands();
std::vector<Command> eval_commands();
std::vector<Command> fmt_commands();
std::vector<Command> gang_commands();
std::vector<Command> gossip_commands();
std::vector<Command> health_commands();
std::vector<Command> image_commands();
std::vector<Command> migrate_hold_commands();
std::vector<Command> job_commands();
std::vector<Command> job_dispatch_commands();
std::vector<Command> job_init_commands();
std::vector<Command> job_logs_commands();
std::vector<Command> job_restart_commands();
std::vector<Command> job_run_commands();
std::vector<Command> job_scale_commands();
std::vector<Command> job_status_commands();
std::vector<Command> job_version_commands();
std::vector<Command> keyring_commands();
std::vector<Command> login_commands();
std::vector<Command> man_page_commands();
std::vector<Command> migrate_snapshot_commands();
std::vector<Command> misc_commands();
std::vector<Command> monitor_commands();
std::vector<Command> namespace_commands();
std::vector<Command> node_access_commands();
std::vector<Command> node_commands();
std::vector<Command> node_config_commands();
std::vector<Command> node_gpus_commands();
std::vector<Command> node_repair_commands();
std::vector<Command> node_meta_commands();
std::vector<Command> node_pool_commands();
std::vector<Command> node_shutdown_commands();
std::vector<Command> node_status_commands();
std::vector<Command> plugin_check_commands();
std::vector<Command> plugin_commands();
std::vector<Command> plugin_install_commands();
std::vector<Command> plugin_new_commands();
std::vector<Command> plugin_run_commands();
std::vector<Command> queue_commands();
std::vector<Command> quota_commands();
std::vector<Command> raft_commands();
std::vector<Command> run_commands();
std::vector<Command> service_commands();
std::vector<Command> setup_consul_commands();
std::vector<Command> setup_vault_commands();
std::vector<Command> simulate_commands();
std::vector<Command> snapshot_commands();
std::vector<Command> slurm_commands();
std::vector<Command> submit_commands();
std::vector<Command> tls_commands();
std::vector<Command> top_commands();
std::vector<Command> ui_commands();
std::vector<Command> usage_commands();
std::vector<Command> var_commands();
std::vector<Command> var_lock_commands();
std::vector<Command> volume_commands();

namespace {

constexpr std::vector<Command> (*kCommandLists[])() = {
    acl_commands,
    admission_commands,
    alloc_commands,
    alloc_copy_commands,
    alloc_exec_commands,
    alloc_file_commands,
    alloc_port_forward_commands,
    alloc_status_commands,
    auth_method_commands,
    autopilot_commands,
    check_commands,
    client_state_commands,
    cluster_setup_commands,
    complete_commands,
    completion_commands,
    config_validate_commands,
    csi_commands,
    debug_commands,
    deployment_commands,
    enrollment_commands,
    federate_commands,
    eval_commands,
    fmt_commands,
    gang_commands,
    gossip_commands,
    health_commands,
    image_commands,
    migrate_hold_commands,
    migrate_node_commands,
    job_commands,
    job_dispatch_commands,
    job_init_commands,
    job_logs_commands,
    job_restart_commands,
    job_run_commands,
    job_scale_commands,
    job_status_commands,
    job_version_commands,
    keyring_commands,
    login_commands,
    man_page_commands,
    migrate_snapshot_commands,
    misc_commands,
    monitor_commands,
    namespace_commands,
    node_access_commands,
    node_commands,
    node_config_commands,
    node_gpus_commands,
    node_repair_commands,
    node_meta_commands,
    node_pool_commands,
    node_shutdown_commands,
    node_status_commands,
    plugin_check_commands,
    plugin_commands,
    plugin_install_commands,
    plugin_new_commands,
    plugin_run_commands,
    queue_commands,
    quota_commands,
    raft_commands,
    run_commands,
    service_commands,
    setup_consul_commands,
    setup_vault_commands,
    simulate_commands,
    snapshot_commands,
    slurm_commands,
    submit_commands,
    tls_commands,
    top_commands,
    ui_commands,
    usage_commands,
    var_commands,
    var_lock_commands,
    volume_commands,
};

struct CommandGroup {
    std::string_view name, synopsis;
    bool common = false;
};

constexpr CommandGroup kCommandGroups[] = {
    {"acl", "Manages access control"},
    {"acl auth-method", "Manages JWT and OIDC auth methods"},
    {"acl binding-rule", "Manages the rules that grant roles and policies at login"},
    {"acl policy", "Manages ACL policies"},
    {"acl role", "Manages ACL roles"},
    {"acl token", "Manages ACL tokens"},
    {"admission", "Manages the policies that jobs must satisfy"},
    {"alloc", "Inspects and controls allocations, the instances of task groups", true},
    {"cluster", "Creates a secure cluster and adds machines to it"},
    {"cluster ca", "Inspects and rotates the cluster's certificate authority"},
    {"cluster machine", "Manages the machines that joined with a token"},
    {"cluster token", "Manages join tokens"},
    {"config", "Checks agent configuration files"},
    {"deployment", "Inspects and controls deployments"},
    {"eval", "Inspects and deletes evaluations"},
    {"gang", "Reaches the other members of a gang from inside a task"},
    {"image", "Manages the container images on nodes"},
    {"job", "Runs, inspects and stops jobs", true},
    {"job periodic", "Controls periodic jobs"},
    {"job tag", "Manages job version tags"},
    {"migrate", "Moves a running Nomad cluster to drover"},
    {"namespace", "Manages namespaces"},
    {"node", "Inspects and drains nodes", true},
    {"node device", "Manages a node's devices"},
    {"node volume", "Manages a node's host volumes"},
    {"node identity", "Manages signed node identities"},
    {"node intro", "Creates introduction tokens for new clients"},
    {"node meta", "Reads and changes node metadata"},
    {"node pool", "Manages node pools"},
    {"operator", "Administers the cluster"},
    {"operator autopilot", "Manages server health checks and the removal of failed servers"},
    {"operator gossip", "Manages gossip between servers"},
    {"operator gossip keyring", "Manages gossip encryption keys"},
    {"operator raft", "Manages Raft peers and inspects the log"},
    {"operator root", "Manages the servers' root keys"},
    {"operator root keyring", "Manages the root keys that encrypt variables"},
    {"operator scheduler", "Manages the scheduler's configuration"},
    {"operator snapshot", "Saves, inspects and restores snapshots"},
    {"plugin", "Inspects, tests and creates plugins"},
    {"quota", "Manages resource quotas for namespaces"},
    {"scaling", "Inspects autoscaling settings"},
    {"scaling policy", "Inspects the scaling policies of jobs"},
    {"server", "Manages server membership"},
    {"service", "Inspects service registrations"},
    {"setup", "Configures Consul and Vault for workload identities"},
    {"system", "Runs maintenance on the servers"},
    {"system reconcile", "Recomputes derived state"},
    {"tls", "Creates and inspects TLS certificates"},
    {"tls ca", "Creates and inspects certificate authorities"},
    {"tls cert", "Creates and inspects agent and CLI certificates"},
    {"var", "Manages variables, which store secrets and settings for jobs"},
    {"volume", "Manages host volumes and CSI volumes"},
    {"volume claim", "Manages claims on sticky volumes"},
    {"volume snapshot", "Manages snapshots of CSI volumes"},
};

constexpr std::pair<std::string_view, std::string_view> kAliases[] = {
    {"action", "job action"},
    {"alloc-status", "alloc status"},
    {"debug", "operator debug"},
    {"eval-status", "eval status"},
    {"exec", "alloc exec"},
    {"fs", "alloc fs"},
    {"init", "job init"},
    {"inspect", "job inspect"},
    {"logs", "alloc logs"},
    {"node-drain", "node drain"},
    {"node-status", "node status"},
    {"plan", "job plan"},
    {"run", "job run"},
    {"server-force-leave", "server force-leave"},
    {"server-join", "server join"},
    {"server-members", "server members"},
    {"start", "job start"},
    {"stop", "job stop"},
    {"validate", "job validate"},
};

}  // namespace

const std::vector<Command>& commands() {
    static const auto* table = [] {
        auto* all = new std::vector<Command>{agent_command(), doctor_command()};
        for (const auto& [name, synopsis, common] : kCommandGroups)
            all->push_back({.name = name, .synopsis = synopsis, .general = General::None, .common = common});
        for (const auto list : kCommandLists) std::ranges::move(list(), std::back_inserter(*all));
        for (const auto& [name, target] : kAliases) all->push_back({.name = name, .alias_of = target});
        return all;
    }();
    return *table;
}

}  // namespace drover::cli
