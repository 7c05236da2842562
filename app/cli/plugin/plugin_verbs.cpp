// SPDX-License-Identifier: Apache-2.0
// plugin status, plugin restart: the driver and device plugins of the agent that is asked, drover's own.
// Those of CSI are in csi_verbs.cpp.
#include "cli/plugin/plugin_verbs.h"

#include "api/client/client.h"
#include "base/clock.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/volume/csi_commands.h"
#include "model/json/json.h"
#include "proto/cluster/health.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// A name wins over prefixes of it, and the file's name is as good as the plugin's own.
std::vector<model::Value> choose(const model::Value& plugins, const std::string& type,
                                 const std::string& wanted) {
    std::vector<model::Value> exact, prefixed;
    for (const auto& item : plugins.list_value().values()) {
        const auto its_type = text_of(field(item, "Type"));
        // One that has not told its type yet may be what is looked for.
        if (!type.empty() && !its_type.empty() && its_type != type) continue;
        const auto name = text_of(field(item, "Name"));
        const auto file = text_of(field(item, "File"));
        if (wanted.empty() || starts_with(name, wanted)) prefixed.push_back(item);
        if (name == wanted || ends_with(file, "/" + wanted)) exact.push_back(item);
    }
    return exact.empty() ? prefixed : exact;
}

std::string shown(std::string text) {
    return text.empty() ? "<none>" : text;
}

void show_one(Invocation& in, const model::Value& plugin) {
    in.io.line(key_values({{"Name", text_of(field(plugin, "Name"))},
                           {"Type", shown(text_of(field(plugin, "Type")))},
                           {"Version", shown(text_of(field(plugin, "Version")))},
                           {"API Version", shown(text_of(field(plugin, "APIVersion")))},
                           {"State", text_of(field(plugin, "State"))},
                           {"Reason", shown(text_of(field(plugin, "Reason")))},
                           {"Since", text_of(field(plugin, "Since"))},
                           {"PID", text_of(field(plugin, "PID"))},
                           {"Launches", text_of(field(plugin, "Launches"))},
                           {"Reattached", text_of(field(plugin, "Reattached"))},
                           {"Bundled", text_of(field(plugin, "Bundled"))},
                           {"File", text_of(field(plugin, "File"))}}));
}

}  // namespace

std::string plugins_table(const std::vector<model::Value>& plugins, bool verbose, int64_t now_ns) {
    std::vector<Row> rows = {{"Name", "Type", "State", "Since", "Launches", "Reason"}};
    if (verbose) rows = {{"Name", "Type", "Version", "State", "Since", "PID", "Launches", "File", "Reason"}};
    for (const auto& item : plugins) {
        Row row;
        for (const auto& column : rows[0]) {
            auto text = text_of(field(item, column));
            if (column == "Since") {
                const auto since = parse_rfc3339(text);
                if (since) text = relative_time(*since, now_ns);
            }
            row.push_back(std::move(text));
        }
        rows.push_back(std::move(row));
    }
    return table(rows);
}

namespace {

std::string plugin_node_names(const cluster::PluginVersion& version, bool all) {
    constexpr size_t kShownNodes = 3;
    std::vector<std::string> names;
    for (const auto& node : version.nodes())
        if (all || names.size() < kShownNodes) names.push_back(node.name());
    const int64_t more = version.node_count() - std::ssize(names);
    return join(names, ", ") + (more > 0 ? fmt::format(" and {} more", more) : "");
}

int show_plugin_versions(Invocation& in, api::Client& client) {
    const auto type = in.text("type");
    if (!type.empty() && type != "driver" && type != "device")
        return usage_error(in,
                           fmt::format("With -versions, -type must be driver or device; found {:?}", type));
    auto versions = get_list<cluster::PluginVersion>(client, "/v1/plugins/versions");
    if (!versions) {
        const Code code = versions.error().code();
        return fail(in, "Error querying plugin versions: {}{}", versions.error(),
                    code == Code::NotFound || code == Code::Unimplemented
                        ? "\nThe agent and the servers must run drover 0.3.0 or later. Until then, use "
                          "'drover node status -verbose' for each node."
                        : "");
    }
    const auto wanted = in.args.empty() ? std::string() : in.args[0];
    const bool exact = std::ranges::count(*versions, wanted, &cluster::PluginVersion::name) > 0;
    std::erase_if(*versions, [&](const cluster::PluginVersion& version) {
        return (!type.empty() && version.type() != type) ||
               (exact ? version.name() != wanted : !version.name().starts_with(wanted));
    });
    if (!wanted.empty() && versions->empty())
        return fail(in, "No plugin(s) with prefix or ID {} found", quoted(wanted));
    if (wants_data(in)) return print_data(in, model::json::encode_list(*versions));
    std::vector<Row> rows = {{"Name", "Type", "Version", "Count", "Nodes"}};
    for (const auto& version : *versions)
        rows.push_back({version.name(), version.type(), version.version(),
                        std::to_string(version.node_count()), plugin_node_names(version, in.on("verbose"))});
    in.io.line(versions->empty() ? "No plugins" : table(rows));
    return kExitOk;
}

int plugin_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.on("versions")) return show_plugin_versions(in, *client);
    const auto type = in.text("type");
    if (type == "csi") return csi_plugin_status(in, *client);
    api::QueryParams query;
    if (!type.empty()) query.emplace_back("type", type);
    auto reply = client->get("/v1/plugins", query);
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return fail(in, "Error querying plugins: {}", value.error());
    const auto& wanted = in.args.empty() ? std::string() : in.args[0];
    const auto chosen = choose(field(*value, "Plugins"), type, wanted);
    if (!wanted.empty() && chosen.empty() && type.empty()) return csi_plugin_status(in, *client);
    if (!wanted.empty() && chosen.empty())
        return fail(in, "No plugin(s) with prefix or ID {} found", quoted(wanted));
    if (wants_data(in)) {
        model::Value list;
        list.mutable_list_value();
        for (const auto& item : chosen) *list.mutable_list_value()->add_values() = item;
        return print_data(in, model::json::encode_value(list));
    }
    if (chosen.empty())
        in.io.line("No plugins");
    else if (!wanted.empty() && chosen.size() == 1 && !in.on("short"))
        show_one(in, chosen[0]);
    else
        in.io.line(plugins_table(chosen, in.on("verbose"), in.io.clock()));
    return kExitOk;
}

int plugin_restart(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto& name = in.args[0];
    auto reply = client->put(fmt::format("/v1/client/plugin/{}/restart", api::escape_segment(name)), "");
    if (!reply) return fail(in, "Error restarting plugin {}: {}", quoted(name), reply.error());
    in.io.line(fmt::format("Plugin {} was restarted", quoted(name)));
    return kExitOk;
}

}  // namespace

std::vector<Command> plugin_commands() {
    return {
        {.name = "plugin status",
         .synopsis = "Shows the status of driver, device or CSI plugins",
         .usage = "[options] [<name>]",
         .description =
             "Lists the agent's plugins with their state, launch count and last error. With a "
             "name, shows that plugin in detail. With -versions, shows which nodes of the cluster run "
             "each version.",
         .flags = {{"type", kText, "The plugin type: driver, device or csi."},
                   {"short", kBool, "Show only the summary, even for a single plugin."},
                   {"versions", kBool, "Group all nodes by the versions of their plugins."},
                   kVerbose,
                   kJson,
                   kTemplate},
         .args = {0, 1, "This command takes either no arguments or one: <name>"},
         .run = plugin_status},
        {.name = "plugin restart",
         .synopsis = "Restarts a plugin without stopping its tasks",
         .usage = "[options] <name>",
         .description = "Stops the plugin and launches its current binary, for example after an upgrade or a "
                        "failure. The new process recovers the running tasks. If it fails to start, the "
                        "error is shown and the tasks keep running.",
         .args = one_argument("<name>"),
         .run = plugin_restart},
    };
}

}  // namespace drover::cli
