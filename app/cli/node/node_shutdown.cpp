// SPDX-License-Identifier: Apache-2.0
// The `node shutdown` command.
#include <thread>

#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"

namespace drover::cli {
namespace {

int node_shutdown(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (!in.on("yes")) {
        auto refused =
            refusal(in,
                    fmt::format("Are you sure you want to stop the agent at {} and all of its node's tasks?",
                                client->address()),
                    "Cancelling node shutdown");
        if (refused) return *refused;
    }
    if (auto sent = client->put("/v1/agent/shutdown", ""); !sent)
        return fail(in, "Error shutting the node down: {}", sent.error());
    // The agent closes its HTTP listener last, so a refused connection means that the shutdown is complete.
    while (client->dial()) std::this_thread::sleep_for(std::chrono::milliseconds(100));
    in.io.line("The node is shut down. Its tasks restart when the agent is started again");
    return kExitOk;
}

}  // namespace

std::vector<Command> node_shutdown_commands() {
    return {
        {.name = "node shutdown",
         .synopsis = "Stops an agent and everything on its node",
         .usage = "[options]",
         .description = "Stops the tasks on the addressed agent's node, in the usual order and with their "
                        "delays. Then stops the plugins, the log collector and the agent, including its "
                        "server. State and files are kept: the next agent restarts the tasks unless they "
                        "were rescheduled. Use 'node drain' to move them first.",
         .flags = {kYes},
         .run = node_shutdown},
    };
}

}  // namespace drover::cli
