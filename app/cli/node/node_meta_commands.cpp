// SPDX-License-Identifier: Apache-2.0
// The `node meta` commands.
#include "base/strings.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// Returns the full ID for -node-id, or "" for the agent's own node, which needs no server.
std::optional<std::string> meta_node_id(Invocation& in, api::Client& client) {
    return in.text("node-id").empty() ? "" : resolve_node(in, client, in.text("node-id"));
}

int node_meta_apply(Invocation& in) {
    model::NodeMetaRequest request;
    auto& meta = *request.mutable_meta();
    for (const auto& pair : in.args) {
        const auto equals = pair.find('=');
        meta[pair.substr(0, equals)].set_string_value(equals == std::string::npos ? ""
                                                                                  : pair.substr(equals + 1));
    }
    for (const auto& keys : in.list("unset"))
        for (const auto& key : split(keys, ','))
            if (!key.empty()) meta[key].set_null_value(true);
    if (meta.empty()) return usage_error(in, "Specify at least one key=value pair, or -unset");
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto id = meta_node_id(in, *client);
    if (!id) return kExitError;
    request.set_node_id(*id);
    const auto reply = client->put("/v1/client/metadata", model::json::encode(request), {{"node_id", *id}});
    return reply ? kExitOk : fail(in, "Error applying node metadata: {}", reply.error());
}

std::string meta_section(const Invocation& in, std::string_view title, KeyValues pairs) {
    std::ranges::sort(pairs);
    return in.io.bold(title) + "\n" + key_values(pairs);
}

int node_meta_read(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto id = meta_node_id(in, *client);
    if (!id) return kExitError;
    model::NodeMetaResponse node;
    if (auto got = client->get_message("/v1/client/metadata", node, {{"node_id", *id}}); !got)
        return fail(in, "Error reading node metadata: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(node));
    KeyValues dynamic;
    for (const auto& [key, value] : node.dynamic_meta())
        dynamic.emplace_back(key, value.has_string_value() ? value.string_value() : "<unset>");
    in.io.line(meta_section(in, "All Meta", {node.meta().begin(), node.meta().end()}));
    in.io.line("\n" + meta_section(in, "Dynamic Meta", std::move(dynamic)));
    in.io.line("\n" +
               meta_section(in, "Static Meta", {node.static_meta().begin(), node.static_meta().end()}));
    return kExitOk;
}

}  // namespace

std::vector<Command> node_meta_commands() {
    const Flag node_id{"node-id", kText,
                       "The node's name or ID prefix. Default: the addressed agent's node."};
    return {
        {.name = "node meta apply",
         .synopsis = "Sets or unsets a node's dynamic metadata",
         .usage = "[options] [<key>=<value>...]",
         .description =
             "Dynamic keys override those of the agent's configuration, and persist across restarts.",
         .flags = {node_id, {"unset", kList, "Keys to unset, separated by commas."}},
         .args = {0, kUnlimitedArgs},
         .run = node_meta_apply},
        {.name = "node meta read",
         .synopsis = "Shows a node's static and dynamic metadata",
         .usage = "[options]",
         .flags = {node_id, kJson, kTemplate},
         .run = node_meta_read},
    };
}

}  // namespace drover::cli
