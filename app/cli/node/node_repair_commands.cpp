// SPDX-License-Identifier: Apache-2.0
// The commands that return a node's devices and volumes to service.
#include <thread>
#include "api/client/request_failure.h"
#include "cli/framework/follow.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// Returns the response's body, or prints the error. While the node is not ready, prints why and asks again.
std::optional<std::string> send_repair(Invocation& in, const std::string& route, const std::string& body,
                                       std::string_view action) {
    auto client = make_client(in);
    if (!client) return {};
    api::QueryParams query;
    if (!in.text("node-id").empty()) {
        const auto id = resolve_node(in, *client, in.text("node-id"));
        if (!id) return {};
        query.emplace_back("node_id", *id);
    }
    for (std::string shown;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
        const auto ask = [&] { return client->put(route, body, query); };
        const auto reply = shown.empty() ? ask() : retry_while_unavailable(ask);
        if (reply) return reply->body;
        const auto* response = reply.error().detail<api::ErrorResponse>();
        const bool not_ready = response && response->status == 409;
        if (!not_ready || !body.empty()) {
            fail(in, "Error {}: {}", action, reply.error());
            return {};
        }
        if (shown.empty()) query.emplace_back("resume", "true");
        if (std::exchange(shown, response->message()) != response->message()) in.io.line(response->body);
    }
}

int node_device_clear(Invocation& in) {
    model::DeviceClearRequest request;
    request.set_device_id(in.args[0]);
    const auto body = send_repair(in, "/v1/client/device/clear", model::json::encode(request),
                                  "clearing the device's fault");
    if (!body) return kExitError;
    const bool forgotten = body->find("Forgotten") != std::string::npos;
    in.io.line(fmt::format("Device {:?} is {}", in.args[0], forgotten ? "no longer expected" : "healthy"));
    return kExitOk;
}

int node_gpus_release(Invocation& in) {
    if (!send_repair(in, "/v1/client/gpus/release", "", "releasing the GPUs")) return kExitError;
    in.io.line("The GPUs are released. After the maintenance, run: drover node gpus return" +
               (in.given("node-id") ? " -node-id " + in.text("node-id") : ""));
    return kExitOk;
}

int node_gpus_return(Invocation& in) {
    if (!send_repair(in, "/v1/client/gpus/return", "", "returning the GPUs")) return kExitError;
    in.io.line("The GPUs take work again once they are healthy. To check that, run: drover health");
    return kExitOk;
}

int node_volume_accept(Invocation& in) {
    model::VolumeAcceptRequest request;
    request.set_volume(in.args[0]);
    if (!send_repair(in, "/v1/client/volume/accept", model::json::encode(request), "accepting the volume"))
        return kExitError;
    in.io.line(
        fmt::format("Host volume {:?} is available. Tasks use the data that is at its path "
                    "now, even if there is none.",
                    in.args[0]));
    return kExitOk;
}

}  // namespace

std::vector<Command> node_repair_commands() {
    const decltype(Command::flags) flags = {
        {"node-id", kText, "The node's name or ID prefix. Default: the addressed agent's node."}};
    return {
        {.name = "node device clear",
         .synopsis = "Returns a faulty device to service",
         .usage = "[options] <device-id>",
         .description =
             "Clears a recorded fault, such as a GPU's Xid error, and abandons a release that keeps "
             "failing. Reset, repair or wipe the device first. If the device is missing, the node stops "
             "expecting it.",
         .flags = flags,
         .args = {1, 1},
         .run = node_device_clear},
        {.name = "node gpus release",
         .synopsis = "Frees a node's GPUs for a reset or a driver upgrade",
         .usage = "[options]",
         .description = "Keeps new work off the GPUs, moves services to other GPUs, waits for the remaining "
                        "tasks to end, and closes the driver. To end a task sooner, use `drover alloc stop`. "
                        "If you interrupt the command, run it again, or run `drover node gpus return`.",
         .flags = flags,
         .args = {0, 0},
         .run = node_gpus_release},
        {.name = "node gpus return",
         .synopsis = "Returns a node's released GPUs to service",
         .usage = "[options]",
         .description = "Undoes `drover node gpus release`, which lasts across restarts and reboots.",
         .flags = flags,
         .args = {0, 0},
         .run = node_gpus_return},
        {.name = "node volume accept",
         .synopsis = "Accepts a host volume's new file system",
         .usage = "[options] <volume>",
         .description = "Tells the node that a host volume was moved to another file system on purpose. "
                        "Waiting tasks then "
                        "start with the data that is there now. Give a static volume's name, or a dynamic "
                        "volume's full ID.",
         .flags = flags,
         .args = {1, 1},
         .run = node_volume_accept},
    };
}

}  // namespace drover::cli
