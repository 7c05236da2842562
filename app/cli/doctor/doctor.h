// SPDX-License-Identifier: Apache-2.0
// `drover doctor`: checks whether this host can run its agent.
#pragma once
#include "cli/framework/command.h"

namespace drover::cli {

int run_doctor(Invocation& in);

// Inline, so that the CLI's tests can list the command without linking the agent.
inline Command doctor_command() {
    return {.name = "doctor",
            .synopsis = "Checks this host and prints a fix for each problem",
            .usage = "[options]",
            .description =
                "Checks the agent's configuration, ports, certificates and servers and, for a client, "
                "cgroups, runc, CNI, drivers and GPUs. It is safe to run beside an agent. Some checks need "
                "root. Exits with 1 if it finds an error.",
            .general = General::None,
            .flags = {{"config", FlagKind::List,
                       "An agent configuration file or directory. Default: /etc/drover.d."},
                      {"gpus", FlagKind::Bool,
                       "Also run a task on each free GPU under exec and oci, and initialize the vendor's "
                       "library in it."}},
            .run = run_doctor};
}

}  // namespace drover::cli
