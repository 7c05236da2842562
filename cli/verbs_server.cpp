// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: servers, and the keys of what they tell one another.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {

void add_server_verbs(std::vector<Command>& all) {
    all.push_back({.name = "server members",
                   .synopsis = "Lists the servers and which of them lead",
                   .usage = "[options]",
                   .flags = {{"detailed", kBool, "As -verbose."}, kVerbose, kJson, kTemplate, kUi},
                   .run = server_members});
    all.push_back(
        {.name = "server join",
         .synopsis = "Makes a server one of those that it is told of",
         .usage = "[options] <addr> [<addr>...]",
         .description =
             "The server whose agent is asked joins those at the addresses (gossip: port 4648), and "
             "learns of all others from them. One that can be reached is enough.",
         .args_min = 1,
         .args_max = -1,
         .args_error = "This command takes at least one argument: <addr>",
         .run = server_join});
    all.push_back({.name = "server force-leave",
                   .synopsis = "Says of a failed server that it will not come back",
                   .usage = "[options] <node>",
                   .flags = {{"prune", kBool, "Forget it: `server members` does not show it any more."}},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <node>",
                   .run = server_force_leave});
    all.push_back({.name = "operator gossip keyring generate",
                   .synopsis = "Makes a key for server { encrypt }",
                   .general = General::None,
                   .run = gossip_generate});
    all.push_back({.name = "operator gossip keyring list",
                   .synopsis = "Lists the keys that the servers have",
                   .usage = "[options]",
                   .run = gossip_list});
    const auto with_key = [&](std::string_view name, std::string_view synopsis, int (*run)(Invocation&)) {
        all.push_back({.name = name,
                       .synopsis = synopsis,
                       .usage = "[options] <key>",
                       .args_min = 1,
                       .args_max = 1,
                       .args_error = "This command takes one argument: <key>",
                       .run = run});
    };
    with_key("operator gossip keyring install", "Gives all servers one more key to read with",
             gossip_install);
    with_key("operator gossip keyring use", "Has all servers encrypt with an installed key", gossip_use);
    with_key("operator gossip keyring remove", "Takes a key that is not in use from all servers",
             gossip_remove);
}

}  // namespace drover::cli
