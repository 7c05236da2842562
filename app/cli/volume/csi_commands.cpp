// SPDX-License-Identifier: Apache-2.0
// Commands for CSI volumes, snapshots and plugins.
#include "cli/volume/csi_commands.h"

#include "base/bytes.h"
#include "base/strings.h"
#include "cli/framework/node_lookup.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/show.h"
#include "model/sorted_map.h"
#include "proto/cluster/csi.pb.h"

namespace drover::cli {

const std::string_view kCsiVolumeExample = R"(# A CSI volume: drover volume create FILE
type      = "csi"
id        = "data" # jobs use this as the source of a volume block
plugin_id = "ebs"  # the id in the csi_plugin block of the plugin's job

# For `drover volume register`: the existing volume's ID in the storage system.
# external_id = "vol-0123"

# To expand the volume, raise capacity_min and create it again.
capacity_min = "10GiB"

# Optionally, create the volume from a snapshot or another volume.
# snapshot_id = "snap-0123"
# clone_id    = "vol-0123"

# The modes that jobs may request.
capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}

mount_options {
  fs_type     = "ext4"
  mount_flags = ["noatime"]
}

# topology_request {
#   required {
#     topology {
#       segments = { zone = "a" }
#     }
#   }
# }

# Plugin-specific settings.
# parameters = { type = "gp3" }
# secrets    = { password = "..." }
)";

namespace {

using model::CSIVolume;

std::string csi_path(const std::string& id, std::string_view tail = "") {
    return fmt::format("/v1/volume/csi/{}{}", api::escape_segment(id), tail);
}

Result<CSIVolume> volume_of_file(const model::CSIVolumeFile& file) {
    CSIVolume volume;
    volume.set_namespace_(file.namespace_());
    volume.set_id(file.id());
    volume.set_name(file.name());
    volume.set_plugin_id(file.plugin_id());
    volume.set_external_id(file.external_id());
    volume.set_snapshot_id(file.snapshot_id());
    volume.set_clone_id(file.clone_id());
    *volume.mutable_requested_capabilities() = file.capabilities();
    if (file.has_mount_options()) *volume.mutable_mount_options() = file.mount_options();
    if (file.has_topology_request()) {
        *volume.mutable_requested_topologies()->mutable_required() =
            file.topology_request().required().topologies();
        *volume.mutable_requested_topologies()->mutable_preferred() =
            file.topology_request().preferred().topologies();
    }
    *volume.mutable_secrets() = file.secrets();
    *volume.mutable_parameters() = file.parameters();
    *volume.mutable_context() = file.context();
    DROVER_TRY(const auto min_bytes, parse_capacity("capacity_min", file.capacity_min()));
    DROVER_TRY(const auto max_bytes, parse_capacity("capacity_max", file.capacity_max()));
    volume.set_requested_capacity_min(min_bytes);
    volume.set_requested_capacity_max(max_bytes);
    return volume;
}

std::string csi_volumes_table(const std::vector<CSIVolume>& volumes) {
    std::vector<Row> rows = {{"ID", "Name", "Namespace", "Plugin ID", "Schedulable", "Access Mode"}};
    for (const auto& one : volumes)
        rows.push_back({one.id(), one.name(), one.namespace_(), one.plugin_id(),
                        true_or_false(one.schedulable()), one.access_mode()});
    return volumes.empty() ? "No CSI volumes" : table(rows);
}

std::string segments_text(const model::CSITopology& topology) {
    std::set<std::string> pairs;
    for (const auto& [name, value] : topology.segments()) pairs.insert(name + "=" + value);
    return join({pairs.begin(), pairs.end()}, ",");
}

// Adds the controller and node health counts of a CSI volume or plugin.
template <class Object>
void add_health(const Object& object, KeyValues& pairs) {
    pairs.insert(pairs.end(), {{"Controllers Healthy", std::to_string(object.controllers_healthy())},
                               {"Controllers Expected", std::to_string(object.controllers_expected())},
                               {"Nodes Healthy", std::to_string(object.nodes_healthy())},
                               {"Nodes Expected", std::to_string(object.nodes_expected())}});
}

// Prints a table under a title, or nothing if the table has only its header row.
void show_section(Invocation& in, std::string_view title, const std::vector<Row>& rows) {
    if (rows.size() > 1) in.io.line("\n" + in.io.bold(title) + "\n" + table(rows));
}

template <class Object>
void show_csi_allocs(Invocation& in, const Object& object) {
    in.io.line("\n" + in.io.bold("Allocations"));
    in.io.line(allocs_table({object.allocations().begin(), object.allocations().end()},
                            {in.on("verbose"), in.io.clock()}));
}

std::string csi_volume_text(const CSIVolume& volume) {
    KeyValues pairs = {{"ID", volume.id()},
                       {"Name", volume.name()},
                       {"Namespace", volume.namespace_()},
                       {"External ID", volume.external_id()},
                       {"Plugin ID", volume.plugin_id()},
                       {"Provider", volume.provider()},
                       {"Version", volume.provider_version()},
                       {"Capacity", format_bytes(static_cast<uint64_t>(volume.capacity()))},
                       {"Schedulable", true_or_false(volume.schedulable())}};
    add_health(volume, pairs);
    const auto& options = volume.mount_options();
    pairs.insert(pairs.end(),
                 {{"Access Mode", volume.access_mode()},
                  {"Attachment Mode", volume.attachment_mode()},
                  {"Mount Options",
                   std::string(trim((options.fs_type().empty() ? "" : "fs_type: " + options.fs_type()) +
                                    (options.mount_flags().empty() ? "" : " flags: [REDACTED]")))}});
    return key_values(pairs);
}

std::string csi_snapshots_table(const cluster::CSISnapshotsResponse& response) {
    std::vector<Row> rows = {{"Snapshot ID", "Volume ID", "Size", "Create Time", "Ready?"}};
    for (const auto& one : response.snapshots())
        rows.push_back({one.id(), one.external_source_volume_id(),
                        format_bytes(static_cast<uint64_t>(one.size_bytes())),
                        format_time(std::clamp<int64_t>(one.create_time(), 0, INT64_MAX / kSecond) * kSecond),
                        true_or_false(one.is_ready())});
    return rows.size() == 1 ? "No snapshots" : table(rows);
}

void add_flag_pairs(const Invocation& in, std::string_view flag,
                    google::protobuf::Map<std::string, std::string>& out) {
    for (const auto& pair : in.list(flag))
        out[pair.substr(0, pair.find('='))] = pair.substr(pair.find('=') + 1);
}

Result<api::HttpReply> request_with_secrets(const Invocation& in, api::Client& client, std::string method,
                                            std::string_view path, const api::QueryParams& query) {
    const auto secrets = in.list("secret");
    for (const auto& pair : secrets)
        if (pair.find_first_of(",\r\n") != pair.npos)
            return make_error(Code::InvalidArgument,
                              "-secret {}: the secret must not contain a comma or a line break",
                              pair.substr(0, pair.find('=')));
    std::map<std::string, std::string> headers;
    if (!secrets.empty()) headers["x-nomad-csi-secrets"] = join(secrets, ",");
    return client.ask(std::move(method), path, query, std::move(headers));
}

std::string csi_plugins_table(const std::vector<model::CSIPlugin>& plugins) {
    std::vector<Row> rows = {{"ID", "Provider", "Controllers Healthy/Expected", "Nodes Healthy/Expected"}};
    for (const auto& one : plugins)
        rows.push_back({one.id(), one.provider(),
                        fmt::format("{}/{}", one.controllers_healthy(), one.controllers_expected()),
                        fmt::format("{}/{}", one.nodes_healthy(), one.nodes_expected())});
    return plugins.empty() ? "No CSI plugins" : table(rows);
}

template <class T>
void keep_exact(std::vector<T>& found, const std::string& id) {
    if (std::ranges::count(found, id, &T::id) > 0)
        std::erase_if(found, [&](const T& one) { return one.id() != id; });
}

}  // namespace

Result<int64_t> parse_capacity(std::string_view name, const std::string& text) {
    const auto bytes = text.empty() ? std::optional<uint64_t>(0) : parse_bytes(text);
    if (bytes && *bytes <= INT64_MAX) return static_cast<int64_t>(*bytes);
    return make_error(Code::InvalidArgument, "{} is {}: expected a size such as \"10GiB\"", name,
                      quoted(text));
}

std::optional<int> submit_csi_volume(Invocation& in, const std::string& text, const std::string& name,
                                     bool creates) {
    model::CSIVolumeFile file;
    const auto parsed = parse_spec_hcl(text, name, file);
    if (file.type() != "csi") return std::nullopt;
    auto volume = parsed ? volume_of_file(file) : Result<CSIVolume>(parsed.error());
    if (!volume) return fail(in, "Error reading the volume specification: {}", volume.error());
    if (in.given("id")) volume->set_id(in.text("id"));
    if (volume->id().empty())
        return fail(in, "Error reading the volume specification: {}: id is missing", name);
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::CSIVolumeWriteRequest request;
    *request.add_volumes() = *volume;
    cluster::CSIVolumeWriteResponse response;
    if (auto sent = client->put_message(csi_path(volume->id(), creates ? "/create" : ""), request, response);
        !sent)
        return fail(in, "Error {} volume: {}", creates ? "creating" : "registering", sent.error());
    if (!response.warnings().empty()) in.io.warn_line(trim(response.warnings()));
    for (const auto& one : response.volumes())
        in.io.line(creates ? fmt::format("Created external volume {} with ID {}", one.external_id(), one.id())
                           : fmt::format("Volume {} registered", quoted(one.id())));
    return kExitOk;
}

Result<std::vector<CSIVolume>> find_csi_volumes(api::Client& client, const std::string& prefix) {
    DROVER_TRY(auto found, get_list<CSIVolume>(client, "/v1/volumes", {{"type", "csi"}, {"prefix", prefix}}));
    keep_exact(found, prefix);
    return found;
}

int list_csi_volumes(Invocation& in, api::Client& client, const std::string& node_id) {
    const auto reply = client.get("/v1/volumes", {{"type", "csi"}, {"node_id", node_id}});
    if (!reply && reply.error().code() == Code::PermissionDenied && !in.given("type")) return kExitOk;
    if (reply && wants_data(in)) return print_data(in, reply->body);
    const auto volumes = reply ? read_list<CSIVolume>(reply->body) : reply.error();
    if (!volumes) return fail(in, "Error querying CSI volumes: {}", volumes.error());
    in.io.line((in.given("type") ? "" : "\n") + in.io.bold("Container Storage Interface") + "\n" +
               csi_volumes_table(*volumes));
    return kExitOk;
}

int show_csi_volume(Invocation& in, api::Client& client) {
    const auto found = find_csi_volumes(client, in.args[0]);
    if (!found) return fail(in, "Error querying CSI volumes: {}", found.error());
    if (found->empty()) return fail(in, "No volumes with prefix or ID {} found", quoted(in.args[0]));
    if (found->size() > 1)
        return fail(in, "Prefix matched multiple volumes\n\n{}", csi_volumes_table(*found));
    CSIVolume volume;
    if (auto got = client.get_message(csi_path(found->front().id()), volume,
                                      {{"namespace", found->front().namespace_()}});
        !got)
        return fail(in, "Error querying volume: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(volume));
    in.io.line(csi_volume_text(volume));
    if (in.on("short")) return kExitOk;
    std::vector<Row> topologies = {{"Topology", "Segments"}}, modes = {{"Access Mode", "Attachment Mode"}},
                     nodes = {{"Node ID", "State"}};
    for (const auto& one : volume.topologies())
        topologies.push_back({fmt::format("{:02}", topologies.size() - 1), segments_text(one)});
    for (const auto& one : volume.requested_capabilities())
        modes.push_back({one.access_mode(), one.attachment_mode()});
    for (const auto& [node, state] : model::sorted(volume.attached_to()))
        nodes.push_back({limit_id(node, id_length(in)), state});
    show_section(in, "Topologies", topologies);
    show_section(in, "Capabilities", modes);
    show_section(in, "Nodes", nodes);
    show_csi_allocs(in, volume);
    return kExitOk;
}

// Requires the full ID instead of a prefix, because this destroys data.
int delete_csi_volume(Invocation& in, api::Client& client) {
    if (const auto sent = request_with_secrets(in, client, "DELETE", csi_path(in.args[0], "/delete"), {});
        !sent)
        return fail(in, "Error deleting volume: {}", sent.error());
    in.io.line(fmt::format("Successfully deleted volume {}!", quoted(in.args[0])));
    return kExitOk;
}

namespace {

int volume_deregister(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.on("force"))
        if (const auto refused = refusal(
                in, "The volume may stay attached to a node, and drover will no longer track it. Continue?",
                "Cancelling volume deregister"))
            return *refused;
    if (const auto sent = client->erase(csi_path(in.args[0]), {{"force", true_or_false(in.on("force"))}});
        !sent)
        return fail(in, "Error deregistering volume: {}", sent.error());
    in.io.line(fmt::format("Successfully deregistered volume {}!", quoted(in.args[0])));
    return kExitOk;
}

// `volume detach`. The node argument is matched against the volume's attachments instead of the node list,
// because the node may have been garbage-collected.
int volume_detach(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    CSIVolume volume;
    if (auto got = client->get_message(csi_path(in.args[0]), volume); !got)
        return fail(in, "Error querying volume: {}", got.error());
    std::vector<std::string> nodes;
    for (const auto& [node, state] : volume.attached_to())
        if (id_begins_with(node, in.args[1])) nodes.push_back(node);
    if (nodes.empty())
        if (const auto named = nodes_named(*client, in.args[1]))
            for (const auto& node : *named)
                if (volume.attached_to().contains(node.id())) nodes.push_back(node.id());
    if (nodes.size() != 1)
        return fail(in,
                    "Volume {} is attached to {} nodes with the name or ID prefix {}: `drover volume status` "
                    "lists them",
                    quoted(volume.id()), nodes.size(), quoted(in.args[1]));
    if (const auto sent = client->erase(csi_path(volume.id(), "/detach"), {{"node", nodes[0]}}); !sent)
        return fail(in, "Error detaching volume: {}", sent.error());
    in.io.line(fmt::format("Volume {} is being detached from node {}", quoted(volume.id()),
                           limit_id(nodes[0], kShortId)));
    return kExitOk;
}

int volume_snapshot_create(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::CSISnapshotRequest request;
    auto& snapshot = *request.add_snapshots();
    snapshot.set_source_volume_id(in.args[0]);
    snapshot.set_name(in.args[1]);
    add_flag_pairs(in, "secret", *snapshot.mutable_secrets());
    add_flag_pairs(in, "parameter", *snapshot.mutable_parameters());
    cluster::CSISnapshotsResponse response;
    if (auto sent = client->put_message("/v1/volumes/snapshot", request, response); !sent)
        return fail(in, "Error snapshotting volume: {}", sent.error());
    in.io.line(csi_snapshots_table(response));
    return kExitOk;
}

int volume_snapshot_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto sent = request_with_secrets(in, *client, "DELETE", "/v1/volumes/snapshot",
                                           {{"plugin_id", in.args[0]}, {"snapshot_id", in.args[1]}});
    return sent ? kExitOk : fail(in, "Error deleting snapshot: {}", sent.error());
}

int volume_snapshot_list(Invocation& in) {
    if (in.text("plugin").empty()) return usage_error(in, "-plugin is required");
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = request_with_secrets(in, *client, "GET", "/v1/volumes/snapshot",
                                            {{"plugin_id", in.text("plugin")},
                                             {"per_page", std::to_string(in.number("per-page"))},
                                             {"next_token", in.text("page-token")}});
    cluster::CSISnapshotsResponse response;
    if (auto read = reply ? model::json::decode(reply->body, response) : Status(reply.error()); !read)
        return fail(in, "Error querying snapshots: {}", read.error());
    in.io.line(csi_snapshots_table(response));
    show_next_page(in, *reply);
    return kExitOk;
}

}  // namespace

int csi_plugin_status(Invocation& in, api::Client& client) {
    const auto wanted = in.args.empty() ? "" : in.args[0];
    const auto reply = client.get("/v1/plugins", {{"type", "csi"}, {"prefix", wanted}});
    auto found = reply ? read_list<model::CSIPlugin>(reply->body) : reply.error();
    if (!found) return fail(in, "Error querying plugins: {}", found.error());
    if (wanted.empty()) {
        if (wants_data(in)) return print_data(in, reply->body);
        in.io.line(in.io.bold("Container Storage Interface") + "\n" + csi_plugins_table(*found));
        return kExitOk;
    }
    keep_exact(*found, wanted);
    if (found->empty()) return fail(in, "No plugin(s) with prefix or ID {} found", quoted(wanted));
    if (found->size() > 1)
        return fail(in, "Prefix matched multiple plugins\n\n{}", csi_plugins_table(*found));
    model::CSIPlugin plugin;
    if (auto got = client.get_message("/v1/plugin/csi/" + api::escape_segment(found->front().id()), plugin);
        !got)
        return fail(in, "Error querying plugin: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(plugin));
    KeyValues pairs = {{"ID", plugin.id()}, {"Provider", plugin.provider()}, {"Version", plugin.version()}};
    add_health(plugin, pairs);
    in.io.line(key_values(pairs));
    if (in.on("short")) return kExitOk;
    std::vector<Row> rows = {{"Node ID", "Role", "Accessible Topology", "Health"}};
    for (const auto* by_node : {&plugin.controllers(), &plugin.nodes()})
        for (const auto& [node, info] : model::sorted(*by_node))
            if (in.on("verbose") || !info.healthy())
                rows.push_back(
                    {limit_id(node, id_length(in)), by_node == &plugin.nodes() ? "node" : "controller",
                     segments_text(info.node_info().accessible_topology()), info.health_description()});
    show_section(in, in.on("verbose") ? "Nodes" : "Unhealthy", rows);
    show_csi_allocs(in, plugin);
    return kExitOk;
}

std::vector<Command> csi_commands() {
    return {
        {.name = "volume deregister",
         .synopsis = "Deregisters a CSI volume, keeping its data",
         .usage = "[options] <id>",
         .flags = {{"force", kBool, "Deregister even if terminal allocations still claim the volume."}},
         .args = one_argument("<id>"),
         .run = volume_deregister},
        {.name = "volume detach",
         .synopsis = "Detaches a CSI volume from an unresponsive node",
         .usage = "[options] <vol id> <node id>",
         .description = "Releases the claims of the node's terminal allocations and has the controller "
                        "plugin detach the volume. Nothing is unmounted on the node.",
         .args = {2, 2, "This command takes two arguments: <vol id> <node id>"},
         .run = volume_detach},
        {.name = "volume snapshot create",
         .synopsis = "Creates a snapshot of a CSI volume",
         .usage = "[options] <volume id> <snapshot_name>",
         .flags = {kCsiSecret, {"parameter", kMap, "A parameter for the CSI plugin."}, kVerbose},
         .args = {2, 2, "This command takes two arguments: <volume id> <snapshot_name>"},
         .run = volume_snapshot_create},
        {.name = "volume snapshot delete",
         .synopsis = "Deletes a CSI snapshot",
         .usage = "[options] <plugin id> <snapshot id>",
         .flags = {kCsiSecret},
         .args = {2, 2, "This command takes two arguments: <plugin id> <snapshot id>"},
         .run = volume_snapshot_delete},
        {.name = "volume snapshot list",
         .synopsis = "Lists a CSI plugin's snapshots",
         .usage = "-plugin <plugin id> [options]",
         .flags = {{"plugin", kText, "The ID of the plugin to query (required)."},
                   kCsiSecret,
                   {"per-page", kInt, "The number of snapshots per page; 0 means all.", "0"},
                   {"page-token", kText, "The token printed with the previous page."},
                   kVerbose},
         .run = volume_snapshot_list},
    };
}

}  // namespace drover::cli
