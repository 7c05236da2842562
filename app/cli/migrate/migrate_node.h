// SPDX-License-Identifier: Apache-2.0
// The `migrate node` and `migrate back` commands.
#pragma once
#include "cli/framework/command.h"

namespace drover::cli {

int run_migrate_node(Invocation& in);
int run_migrate_back(Invocation& in);

// Inline, so that the CLI's tests can list the commands without linking the agent.
inline std::vector<Command> migrate_node_commands() {
    const Flag config{"config", FlagKind::List,
                      "A configuration file or directory of the drover agent. Required."};
    const Flag data_dir{"data-dir", FlagKind::Text,
                        "The drover agent's data_dir, if it is not set in the configuration."};
    return {
        {.name = "migrate node",
         .synopsis = "Adopts the running tasks of a stopped Nomad client",
         .usage = "[options]",
         .description = "Converts the state of the Nomad client on this machine, so that the drover agent "
                        "continues its tasks without restarting them. drover needs a data_dir of its own, "
                        "and Nomad's alloc_dir. Nomad's state is only read. Safe to interrupt and repeat.",
         .general = General::None,
         .flags = {config,
                   data_dir,
                   {"nomad-data-dir", FlagKind::Text, "Nomad's data_dir, or its state_dir if set. Required."},
                   {"dry-run", FlagKind::Bool, "Only check that the node can move. Nomad may still run."}},
         .run = run_migrate_node},
        {.name = "migrate back",
         .synopsis = "Returns this node to Nomad",
         .usage = "[options]",
         .description =
             "Stops the tasks that drover has started itself, leaves the adopted ones running, and removes "
             "drover's client state. The cluster must be on hold, and this node's agent stopped. Notifies "
             "the drover server at -address, and needs no token. Safe to interrupt and repeat.",
         .flags =
             {config,
              data_dir,
              {"force", FlagKind::Bool,
               "Go back even if Nomad would run finished tasks again, or a driver cannot find a task to stop "
               "it."},
              {"offline", FlagKind::Bool,
               "Contact no server. Use it only if drover's servers are stopped and were never released."}},
         .run = run_migrate_back}};
}

}  // namespace drover::cli
