// SPDX-License-Identifier: Apache-2.0
// The commands that return a node's devices and volumes to service.
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

template <class Request>
int send_repair(Invocation& in, const std::string& route, Request request, std::string_view action,
                const std::string& success) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (!in.text("node-id").empty()) {
        const auto id = resolve_node(in, *client, in.text("node-id"));
        if (!id) return kExitError;
        request.set_node_id(*id);
    }
    if (const auto reply = client->put(route, model::json::encode(request)); !reply)
        return fail(in, "Error {}: {}", action, reply.error());
    in.io.line(success);
    return kExitOk;
}

int node_device_clear(Invocation& in) {
    model::DeviceClearRequest request;
    request.set_device_id(in.args[0]);
    return send_repair(in, "/v1/client/device/clear", request, "clearing the device's fault",
                       fmt::format("Device {:?} is healthy, or was missing and is forgotten", in.args[0]));
}

int node_volume_accept(Invocation& in) {
    model::VolumeAcceptRequest request;
    request.set_volume(in.args[0]);
    return send_repair(in, "/v1/client/volume/accept", request, "accepting the volume",
                       fmt::format("Host volume {:?} is available. Tasks use the data that is at its path "
                                   "now, even if there is none.",
                                   in.args[0]));
}

}  // namespace

std::vector<Command> node_repair_commands() {
    return {
        {.name = "node device clear",
         .synopsis = "Returns a faulty device to service",
         .usage = "[options] <device-id>",
         .description =
             "Clears a recorded fault, such as a GPU's Xid error, and abandons a release that keeps "
             "failing. Reset, repair or wipe the device first. If the device is missing, the node stops "
             "expecting it.",
         .flags = {{"node-id", kText, "The node's name or ID prefix. Default: the addressed agent's node."}},
         .args = {1, 1},
         .run = node_device_clear},
        {.name = "node volume accept",
         .synopsis = "Accepts a host volume's new file system",
         .usage = "[options] <volume>",
         .description = "Tells the node that a host volume was moved to another file system on purpose. "
                        "Waiting tasks then "
                        "start with the data that is there now. Give a static volume's name, or a dynamic "
                        "volume's full ID.",
         .flags = {{"node-id", kText, "The node's name or ID prefix. Default: the addressed agent's node."}},
         .args = {1, 1},
         .run = node_volume_accept},
    };
}

}  // namespace drover::cli
