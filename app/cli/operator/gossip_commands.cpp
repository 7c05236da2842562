// SPDX-License-Identifier: Apache-2.0
// The `server join`, `server force-leave` and `operator gossip keyring` commands.
#include <sys/random.h>

#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

int change_keys(Invocation& in, std::string_view action, std::string_view doing) {
    auto client = make_client(in);
    if (!client) return kExitError;
    in.io.line(std::string(doing));
    std::string body = "{\"Key\":";
    model::json::append_quoted(body, in.args.empty() ? "" : in.args[0]);
    auto reply = client->put(fmt::format("/v1/agent/keyring/{}", action), body + "}");
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return fail(in, "error: {}", value.error());
    std::vector<Row> rows = {{"Key"}};
    const auto keys = field(*value, "Keys");
    for (const auto& [key, count] : keys.map_value().fields()) rows.push_back({key});
    std::sort(rows.begin() + 1, rows.end());
    if (action == "list") in.io.line(table(rows));
    return kExitOk;
}

int server_join(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    for (const auto& address : in.args) query.emplace_back("address", address);
    auto reply = client->put("/v1/agent/join", "", query);
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return fail(in, "Error joining: {}", value.error());
    if (const auto error = field(*value, "error").string_value(); !error.empty())
        return fail(in, "Error joining: {}", error);
    in.io.line(fmt::format("Joined {} servers successfully",
                           model::json::encode_value(field(*value, "num_joined"))));
    return kExitOk;
}

int server_force_leave(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    // The API ignores an unknown name, which would hide a typo. The token may be unable to list members.
    model::ServerMembers known;
    if (const auto listed = client->get("/v1/agent/members");
        listed && model::json::decode(listed->body, known) &&
        std::ranges::count(known.members(), in.args[0], &model::AgentMember::name) == 0)
        in.io.warn_line(fmt::format("No server is named {:?}; see 'drover server members'", in.args[0]));
    api::QueryParams query = {{"node", in.args[0]}};
    if (in.on("prune")) query.emplace_back("prune", "true");
    auto reply = client->put("/v1/agent/force-leave", "", query);
    if (!reply) return fail(in, "Error force-leaving server {}: {}", in.args[0], reply.error());
    return kExitOk;
}

int gossip_generate(Invocation& in) {
    std::string key(32, '\0');
    if (::getrandom(key.data(), key.size(), 0) != static_cast<ssize_t>(key.size()))
        return fail(in, "Error reading random bytes");
    in.io.line(base64_encode(key));
    return kExitOk;
}

int gossip_list(Invocation& in) {
    return change_keys(in, "list", "Gathering installed encryption keys...");
}

int gossip_install(Invocation& in) {
    return change_keys(in, "install", "Installing new gossip encryption key...");
}

int gossip_use(Invocation& in) {
    return change_keys(in, "use", "Changing primary gossip encryption key...");
}

int gossip_remove(Invocation& in) {
    return change_keys(in, "remove", "Removing gossip encryption key...");
}

}  // namespace

std::vector<Command> gossip_commands() {
    return {
        {.name = "server join",
         .synopsis = "Joins a server to other servers",
         .usage = "[options] <addr> [<addr>...]",
         .description = "The addressed server contacts the given gossip addresses (port 4648 by default) and "
                        "discovers the other servers through them. One reachable address is enough.",
         .args = {1, kUnlimitedArgs, "This command takes at least one argument: <addr>"},
         .run = server_join},
        {.name = "server force-leave",
         .synopsis = "Marks a failed server as having left the cluster",
         .usage = "[options] <node>",
         .description = "A server that still counts as alive is shown as leaving, and is removed if it fails "
                        "within three minutes.",
         .flags = {{"prune", kBool, "Also remove the server from the member list."}},
         .args = one_argument("<node>"),
         .run = server_force_leave},
        {.name = "operator gossip keyring generate",
         .synopsis = "Generates a gossip encryption key",
         .general = General::None,
         .run = gossip_generate},
        {.name = "operator gossip keyring list",
         .synopsis = "Lists the installed gossip keys",
         .usage = "[options]",
         .run = gossip_list},
        {.name = "operator gossip keyring install",
         .synopsis = "Installs a gossip key on all servers",
         .usage = "[options] <key>",
         .args = one_argument("<key>"),
         .run = gossip_install},
        {.name = "operator gossip keyring use",
         .synopsis = "Makes an installed gossip key the primary key",
         .usage = "[options] <key>",
         .args = one_argument("<key>"),
         .run = gossip_use},
        {.name = "operator gossip keyring remove",
         .synopsis = "Removes a non-primary gossip key from all servers",
         .usage = "[options] <key>",
         .args = one_argument("<key>"),
         .run = gossip_remove},
    };
}

}  // namespace drover::cli
