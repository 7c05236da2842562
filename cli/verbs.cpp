// SPDX-License-Identifier: Apache-2.0
// The table of all verbs: names, help, flags, functions. Groups first, then the verbs by group, then old
// spellings.
#include "cli/verbs.h"

#include "daemon/agent_main.h"
#include "cli/framework/command.h"
#include "cli/node/node_pool_commands.h"
#include "cli/framework/verb_flags.h"

namespace drover::cli {
namespace {

Command group(std::string_view name, std::string_view synopsis) {
    Command command;
    command.name = name;
    command.synopsis = synopsis;
    command.general = General::None;
    return command;
}

Command alias(std::string_view name, std::string_view of) {
    Command command;
    command.name = name;
    command.alias_of = of;
    return command;
}

void add_groups(std::vector<Command>& all) {
    all.push_back(group("acl", "Access control: who may do what"));
    all.push_back(group("acl auth-method", "Auth methods: who else says of people who they are"));
    all.push_back(group("acl binding-rule", "Binding rules: what they get when they log in"));
    all.push_back(group("acl policy", "Policies: what they allow"));
    all.push_back(group("acl role", "Roles: policies under one name"));
    all.push_back(group("acl token", "Tokens: who has which policies"));
    all.push_back(group("job", "Jobs: run, look at, stop"));
    all.back().description = "Jobs are what drover runs: validate, plan, run, inspect and stop them.";
    all.back().common = true;
    all.push_back(group("job periodic", "Periodic jobs"));
    all.push_back(group("job tag", "Names for versions of a job"));
    all.push_back(group("scaling", "What jobs tell an autoscaler"));
    all.push_back(group("scaling policy", "The scaling blocks of jobs"));
    all.push_back(group("volume", "Volumes of hosts and of storage plugins: make, look at, remove"));
    all.push_back(group("volume snapshot", "Snapshots of CSI volumes"));
    all.push_back(group("volume claim", "Which allocation keeps which sticky volume"));
    all.push_back(group("alloc", "Allocations: look at, logs, files, commands inside"));
    all.back().description = "Allocations are instances of a job's task groups, placed on nodes.";
    all.back().common = true;
    all.push_back(group("node", "Nodes: look at, drain"));
    all.back().common = true;
    all.push_back(group("node identity", "Signed identities of nodes"));
    all.push_back(group("node intro", "Introduction tokens for new clients"));
    all.push_back(group("node pool", "Node pools"));
    all.push_back(group("config", "Configuration files of agents"));
    all.push_back(group("eval", "Evaluations"));
    all.push_back(group("deployment", "Deployments"));
    all.push_back(group("server", "Servers"));
    all.push_back(group("namespace", "Namespaces"));
    all.push_back(group("operator", "Tools for the operators of a cluster"));
    all.push_back(group("operator autopilot", "What becomes of failed servers"));
    all.push_back(group("operator gossip", "What the servers tell one another"));
    all.push_back(group("operator gossip keyring", "The keys that it is encrypted with"));
    all.push_back(group("operator raft", "The servers that keep the state together"));
    all.push_back(group("operator scheduler", "The scheduler's configuration"));
    all.push_back(group("operator root", "The keys of the servers"));
    all.push_back(group("operator root keyring", "The keys that seal variables"));
    all.push_back(group("operator snapshot", "Copies of the state of all servers"));
    all.push_back(group("plugin", "Inspect plugins, check them, write new ones"));
    all.push_back(group("quota", "Quotas: what the jobs of a namespace may use"));
    all.push_back(group("service", "Services that jobs have registered"));
    all.push_back(group("system", "Housekeeping of the servers"));
    all.push_back(group("system reconcile", "Repair what can drift"));
    all.push_back(group("tls", "Certificates for the agents of a cluster"));
    all.push_back(group("tls ca", "The authority that signs them"));
    all.push_back(group("tls cert", "The certificates themselves"));
    all.push_back(group("var", "Variables: small secrets and settings for jobs"));
}

void add_agent(std::vector<Command>& all) {
    all.push_back({.name = "agent",
                   .synopsis = "Runs a drover agent",
                   .general = General::None,
                   .run_raw = run_agent,
                   .common = true});
    all.push_back({.name = "agent-info",
                   .synopsis = "Shows what the agent asked knows about itself",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .run = agent_info});
    all.push_back({.name = "config validate",
                   .synopsis = "Checks the configuration files of an agent",
                   .usage = "<path> [<path>...]",
                   .description = "Reads the files, and of directories all *.hcl and *.json, as the agent does with "
                                  "-config, and says what is wrong with them. No agent is needed.",
                   .general = General::None,
                   .args_min = 1,
                   .args_max = -1,
                   .args_error = "Must specify at least one config file or directory",
                   .run = config_validate});
    all.push_back({.name = "version",
                   .synopsis = "Prints the drover version",
                   .general = General::None,
                   .run = version});
    all.push_back({.name = "status",
                   .synopsis = "Shows whatever an identifier names",
                   .usage = "[options] <identifier>",
                   .description = "Finds out what the identifier names (a job, evaluation, allocation, node "
                                  "or deployment; a prefix "
                                  "is enough) and shows its status. Without one, the jobs are listed.",
                   .flags = {kVerbose, kUi},
                   .args_max = 1,
                   .args_error = "This command takes up to one argument",
                   .run = status,
                   .common = true});
    all.push_back(
        {.name = "monitor",
         .synopsis = "Follows the log of an agent",
         .usage = "[options]",
         .flags = {{"log-level", kText, "TRACE, DEBUG, INFO, WARN or ERROR. Default: INFO.", "INFO"},
                   {"log-include-location", kBool, "Accepted for compatibility."},
                   {"node-id", kText, "The node whose agent is meant."},
                   {"server-id", kText, "The server whose agent is meant."},
                   {"json", kBool, "Accepted for compatibility."}},
         .run = monitor});
}

void add_cluster_verbs(std::vector<Command>& all) {
    all.push_back({.name = "eval list",
                   .synopsis = "Lists evaluations",
                   .usage = "[options]",
                   .flags = {kVerbose,
                             kJson,
                             kTemplate,
                             kUi,
                             kPerPage,
                             kPageToken,
                             kFilter,
                             {"job", kText, "Only those of this job."},
                             {"status", kText, "Only those with this status."}},
                   .run = eval_list});
    all.push_back(
        {.name = "eval status",
         .synopsis = "Shows an evaluation, and why something was not placed",
         .usage = "[options] <evaluation>",
         .flags = {{"monitor", kBool, "Follow it until it is done."}, kVerbose, kJson, kTemplate, kUi},
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <evaluation>",
         .run = eval_status});
    all.push_back(
        {.name = "eval delete",
         .synopsis = "Removes evaluations while the scheduler is paused",
         .usage = "[options] <evaluation>",
         .description =
             "For a backlog that the scheduler should not work off. Pause it first with operator "
             "scheduler set-config -pause-eval-broker=true. Evaluations that have allocations stay.",
         .flags = {{"filter", kText, "Instead of one: all, in any namespace, that satisfy this expression."},
                   kYes},
         .args_max = 1,
         .args_error = "This command takes up to one argument: <evaluation>",
         .run = eval_delete});
    add_deployment_verbs(all);
    add_server_verbs(all);
    add_operator_verbs(all);
    add_namespace_verbs(all);
    all.push_back(
        {.name = "plugin status",
         .synopsis = "Shows the driver and device plugins of an agent",
         .usage = "[options] <name>",
         .description =
             "Shows the plugins of the agent that is asked: their state since when, how often each was "
             "started, and what is wrong with it. With a name all about that one.",
         .flags = {{"type", kText, "driver or device; csi for Container Storage Interface plugins."},
                   {"short", kBool, "The table, also for one plugin."},
                   kVerbose,
                   kJson,
                   kTemplate},
         .args_max = 1,
         .args_error = "This command takes either no arguments or one: <name>",
         .run = plugin_status});
    all.push_back(
        {.name = "plugin restart",
         .synopsis = "Replaces a plugin's process by a new one",
         .usage = "[options] <name>",
         .description =
             "Shuts the plugin down and launches its file as it is now: after an upgrade, or when it had "
             "failed. Its tasks go on and are taken over by the new process. When that one does not come "
             "up, the reason is shown and the tasks are left as they are.",
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <name>",
         .run = plugin_restart});
    all.push_back(
        {.name = "plugin check",
         .synopsis = "Checks that a plugin keeps the rules of the plugin protocol",
         .usage = "[options] <binary>",
         .description =
             "Starts the driver or device plugin, in any language, as an agent would, and tries each rule: "
             "handshake, schemas, configuration errors, fingerprint, the life of a task, recovery after "
             "kill -9, leaks over up to 200 tasks. Prints a line for each check, and exits with 1 when one "
             "has "
             "failed. No agent is needed; what the plugin has started is cleaned up.",
         .general = General::None,
         .flags =
             {{"config", kText,
               "An HCL file: plugin { } with the plugin's config; task \"running\" and task \"ending\" with "
               "config { } for a task that runs until it is stopped and one that ends by itself (exit_code, "
               "stdout, user); exec { } with a command to run in the running task. drover's own raw_exec, "
               "exec and "
               "java need none."},
              {"run", kText, "Only the checks whose name contains this."},
              {"json", kBool, "Print the report as JSON."}},
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <binary>",
         .run = plugin_check});
    all.push_back(
        {.name = "plugin new",
         .synopsis = "Writes the project of a new plugin",
         .usage = "<driver|device> <name>",
         .description =
             "Makes the directory drover-<kind>-<name> with a CMake project, its source, a test (drover "
             "plugin check) and an example job. It builds against the installed SDK as it is.",
         .general = General::None,
         .args_min = 2,
         .args_max = 2,
         .args_error = "This command takes two arguments: <driver|device> <name>",
         .run = plugin_new});
    all.push_back({.name = "system gc",
                   .synopsis = "Removes at once what is over and no longer needed",
                   .run = system_gc});
    all.push_back({.name = "system reconcile summaries",
                   .synopsis = "Reconciles the summaries of all registered jobs",
                   .run = system_reconcile});
    all.push_back({.name = "operator api",
                   .synopsis = "Asks the HTTP API",
                   .usage = "[options] <path> [<body>]",
                   .flags = {{"X", kText, "The method. Default: GET, or PUT with a body."},
                             {"H", FlagKind::List, "A header: \"name: value\"."},
                             {"dryrun", kBool, "Print the request as a curl command instead."},
                             {"verbose", kBool, "Print the status too."},
                             kFilter},
                   .args_min = 1,
                   .args_max = 2,
                   .args_error = "This command takes one or two arguments: <path> [<body>]",
                   .run = operator_api});
    all.push_back({.name = "operator metrics",
                   .synopsis = "Prints the metrics of an agent",
                   .usage = "[options]",
                   .flags = {{"pretty", kBool, "Indented."},
                             {"format", kText, "json or prometheus."},
                             kJson,
                             kTemplate},
                   .run = operator_metrics});
    all.push_back({.name = "operator scheduler get-config",
                   .synopsis = "Shows the scheduler's configuration",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .run = operator_scheduler_get});
    all.push_back(
        {.name = "operator scheduler set-config",
         .synopsis = "Changes the scheduler's configuration",
         .usage = "[options]",
         .flags = {{"check-index", kInt, "Only when the configuration's modify index is this one."},
                   {"scheduler-algorithm", kText, "binpack or spread."},
                   {"memory-oversubscription", kBool, "Whether tasks may use more memory than they reserve."},
                   {"reject-job-registration", kBool, "Refuse new jobs."},
                   {"pause-eval-broker", kBool, "Stop scheduling."},
                   {"preempt-batch-scheduler", kBool, "Batch jobs may preempt."},
                   {"preempt-service-scheduler", kBool, "Service jobs may preempt."},
                   {"preempt-sysbatch-scheduler", kBool, "Sysbatch jobs may preempt."},
                   {"preempt-system-scheduler", kBool, "System jobs may preempt."},
                   {"node-limit-for-feasibility-checks", kInt, "0: no limit."}},
         .run = operator_scheduler_set});
}

void add_node_verbs(std::vector<Command>& all) {
    constexpr std::string_view kNodeArg = "This command takes one argument: <node>";
    all.push_back({.name = "node status",
                   .synopsis = "Lists nodes, or shows one",
                   .usage = "[options] <node>",
                   .flags = {kSelf,
                             {"short", kBool, "Only the basic facts and the allocations."},
                             {"os", kBool, "Also the operating system."},
                             {"quiet", kBool, "Only the ids, in full."},
                             {"stats", kBool, "Detailed use of the host's resources."},
                             {"topology", kBool, "Draw its cores and devices, and who has them."},
                             {"allocs", kBool, "Also the number of running allocations."},
                             kVerbose,
                             kJson,
                             kTemplate,
                             kFilter,
                             kPerPage,
                             kPageToken,
                             kUi},
                   .args_max = 1,
                   .args_error = "This command takes either no arguments or one: <node>",
                   .run = node_status});
    all.push_back({.name = "node drain",
                   .synopsis = "Moves the allocations of a node elsewhere, or ends that",
                   .usage = "[options] <node>",
                   .flags = {{"enable", kBool, "Move the allocations away and place none."},
                             {"disable", kBool, "End it."},
                             {"monitor", kBool, "Only follow."},
                             kSelf,
                             kYes,
                             {"deadline", kDuration, "When what is left is stopped. Default: 1h.", "1h"},
                             {"force", kBool, "Stop everything now."},
                             {"no-deadline", kBool, "Wait for ever."},
                             {"ignore-system", kBool, "Leave system jobs running."},
                             {"keep-ineligible", kBool, "With -disable: still place nothing."},
                             {"detach", kBool, "Do not follow."},
                             {"m", kText, "A message that is kept with the drain."},
                             {"meta", FlagKind::Map, "key=value that is kept with the drain."},
                             kVerbose},
                   .args_max = 1,
                   .args_error = kNodeArg,
                   .run = node_drain});
    all.push_back(
        {.name = "node eligibility",
         .synopsis = "Says whether new allocations may come to a node",
         .usage = "[options] <node>",
         .flags = {{"enable", kBool, "Allocations may be placed."}, {"disable", kBool, "None may."}, kSelf},
         .args_max = 1,
         .args_error = kNodeArg,
         .run = node_eligibility});
    all.push_back({.name = "node shutdown",
                   .synopsis = "Ends everything that runs on a node",
                   .usage = "[options]",
                   .description =
                       "Ends the tasks of the node whose agent is asked, with their signals and within their "
                       "kill timeouts, then its plugins, its log collection and the agent, whose server ends "
                       "with it. Records and files stay: the next agent starts the tasks again, unless the "
                       "servers have moved them ('node drain' does that first).",
                   .flags = {kYes},
                   .run = node_shutdown});
    all.push_back({.name = "node pool list",
                   .synopsis = "Lists node pools",
                   .usage = "[options]",
                   .flags = {kFilter, kPerPage, kPageToken, kJson, kTemplate},
                   .run = node_pool_list});
    all.push_back({.name = "node pool nodes",
                   .synopsis = "Lists the nodes of a pool",
                   .usage = "[options] <node-pool>",
                   .flags = {kFilter, kPerPage, kPageToken, kJson, kTemplate, kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <node-pool>",
                   .run = node_pool_nodes});
    all.push_back({.name = "node pool jobs",
                   .synopsis = "Lists the jobs of a pool",
                   .usage = "[options] <node-pool>",
                   .flags = {kFilter, kPerPage, kPageToken, kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <node-pool>",
                   .run = node_pool_jobs});
}

void add_aliases(std::vector<Command>& all) {
    constexpr std::pair<std::string_view, std::string_view> kAliases[] = {
        {"run", "job run"},
        {"stop", "job stop"},
        {"start", "job start"},
        {"plan", "job plan"},
        {"validate", "job validate"},
        {"init", "job init"},
        {"inspect", "job inspect"},
        {"logs", "alloc logs"},
        {"fs", "alloc fs"},
        {"exec", "alloc exec"},
        {"alloc-status", "alloc status"},
        {"eval-status", "eval status"},
        {"node-status", "node status"},
        {"node-drain", "node drain"},
        {"server-members", "server members"}};
    for (const auto& [name, of] : kAliases) all.push_back(alias(name, of));
}

}  // namespace

const std::vector<Command>& commands() {
    static const auto* table = [] {
        auto* all = new std::vector<Command>;
        add_groups(*all);
        add_agent(*all);
        add_job_file_verbs(*all);
        add_job_verbs(*all);
        add_job_life_verbs(*all);
        add_alloc_verbs(*all);
        add_volume_verbs(*all);
        add_sim_verb(*all);
        add_node_verbs(*all);
        add_node_access_verbs(*all);
        add_cluster_verbs(*all);
        add_catalogue_verbs(*all);
        add_comfort_verbs(*all);
        add_tls_verbs(*all);
        add_variable_verbs(*all);
        add_acl_verbs(*all);
        add_login_verbs(*all);
        add_aliases(*all);
        return all;
    }();
    return *table;
}

}  // namespace drover::cli
