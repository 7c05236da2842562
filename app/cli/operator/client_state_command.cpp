// SPDX-License-Identifier: Apache-2.0
// The `operator client-state` command.
#include "agent/store/dump.h"
#include "cli/framework/support.h"

namespace drover::cli {
namespace {

int print_client_state(Invocation& in) {
    const auto json = agent::dump_client_state(in.args[0]);
    if (!json) return fail(in, "Failed to read the client state: {}", json.error());
    in.io.data_line(*json);
    return kExitOk;
}

}  // namespace

std::vector<Command> client_state_commands() {
    return {{.name = "operator client-state",
             .synopsis = "Prints a client's stored allocations and tasks as JSON",
             .usage = "<path>",
             .description =
                 "The path is the client's data directory. The agent may be running or stopped. The output "
                 "includes job specifications.",
             .general = General::None,
             .args = one_argument("<path>"),
             .run = print_client_state}};
}

}  // namespace drover::cli
