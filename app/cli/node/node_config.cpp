// SPDX-License-Identifier: Apache-2.0
// The `node config` command.
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"

namespace drover::cli {
namespace {

int node_config(Invocation& in) {
    const bool update = in.on("update-servers");
    if (update == in.on("servers")) return usage_error(in, "Specify either -servers or -update-servers");
    if (update == in.args.empty())
        return usage_error(
            in, update ? "-update-servers needs at least one address" : "-servers takes no arguments");
    auto client = make_client(in);
    if (!client) return kExitError;
    if (update) {
        api::QueryParams query;
        for (const auto& address : in.args) query.emplace_back("address", address);
        if (auto reply = client->put("/v1/agent/servers", "", query); !reply)
            return fail(in, "Error updating server list: {}", reply.error());
        in.io.line("Updated server list");
        return kExitOk;
    }
    const auto reply = client->get("/v1/agent/servers");
    const auto servers = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!servers) return fail(in, "Error querying server list: {}", servers.error());
    for (const auto& address : servers->list_value().values()) in.io.line(address.string_value());
    return kExitOk;
}

}  // namespace

std::vector<Command> node_config_commands() {
    return {
        {.name = "node config",
         .synopsis = "Shows or changes the servers that a client uses",
         .usage = "[options] [<addr>...]",
         .description =
             "Acts on the client in the addressed agent. New addresses replace the configured ones "
             "until the agent restarts, and at least one of them must respond.",
         .flags = {{"servers", kBool, "List the servers that the client knows."},
                   {"update-servers", kBool, "Use the given RPC addresses (port 4647 by default)."}},
         .args = {0, kUnlimitedArgs, ""},
         .run = node_config},
    };
}

}  // namespace drover::cli
