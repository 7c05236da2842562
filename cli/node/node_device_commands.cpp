// SPDX-License-Identifier: Apache-2.0
// The `node device` commands.
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

int node_device_clear(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    model::DeviceClearRequest request;
    request.set_device_id(in.args[0]);
    if (!in.text("node-id").empty()) {
        const auto id = resolve_node(in, *client, in.text("node-id"));
        if (!id) return kExitError;
        request.set_node_id(*id);
    }
    if (const auto reply = client->put("/v1/client/device/clear", model::json::encode(request)); !reply)
        return fail(in, "Error clearing the device's fault: {}", reply.error());
    in.io.line(fmt::format("Device {:?} is healthy", in.args[0]));
    return kExitOk;
}

}  // namespace

std::vector<Command> node_device_commands() {
    return {
        {.name = "node device clear",
         .synopsis = "Returns a faulty device to service",
         .usage = "[options] <device-id>",
         .description =
             "Clears a recorded fault, such as a GPU's Xid error, and abandons a release that keeps "
             "failing. Reset, repair or wipe the device first.",
         .flags = {{"node-id", kText, "The node's name or ID prefix. Default: the addressed agent's node."}},
         .args = {1, 1},
         .run = node_device_clear},
    };
}

}  // namespace drover::cli
