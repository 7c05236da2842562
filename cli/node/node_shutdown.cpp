// SPDX-License-Identifier: Apache-2.0
// node shutdown.
#include <thread>

#include "cli/framework/support.h"
#include "cli/verbs.h"

namespace drover::cli {

int node_shutdown(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (!in.on("yes")) {
        auto refused =
            refusal(in,
                    fmt::format("Are you sure you want to end the agent at {} and all of its node's tasks?",
                                client->address()),
                    "Cancelling node shutdown");
        if (refused) return *refused;
    }
    if (auto asked = client->put("/v1/agent/shutdown", ""); !asked)
        return fail(in, "Error shutting the node down: {}", asked.error().message());
    // The agent listens until everything else has ended.
    while (client->dial()) std::this_thread::sleep_for(std::chrono::milliseconds(100));
    in.io.line("The node is shut down: its tasks start again with its next agent");
    return kExitOk;
}

}  // namespace drover::cli
