// SPDX-License-Identifier: Apache-2.0
// The `volume` commands. Their CSI side is in csi_commands.cpp.
#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/resolver.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/show.h"
#include "cli/volume/csi_commands.h"
#include "model/volumes.h"
#include "proto/cluster/volumes.pb.h"

namespace drover::cli {
namespace {

using model::HostVolume;

constexpr std::string_view kVolumeExample = R"(# A host volume: drover volume create FILE
type      = "host"
name      = "data"    # jobs use this as the source of a volume block
plugin_id = "mkdir"

# Without node_id, the volume goes to a matching node that has no volume of this name.
# node_pool = "default"
# constraint {
#   attribute = "${meta.rack}"
#   value     = "r1"
# }

# Without these parameters, root owns the directory, and tasks get access through a POSIX ACL.
parameters = {
  mode = "0770"
  uid  = 65534
  gid  = 65534
}

# The modes that jobs may request.
capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}
capability {
  access_mode     = "single-node-reader-only"
  attachment_mode = "file-system"
}
)";

constexpr std::string_view kVolumeExampleJson = R"({
  "type": "host",
  "name": "data",
  "plugin_id": "mkdir",
  "parameters": {"mode": "0770", "uid": "65534", "gid": "65534"},
  "capability": [
    {"access_mode": "single-node-writer", "attachment_mode": "file-system"},
    {"access_mode": "single-node-reader-only", "attachment_mode": "file-system"}
  ]
}
)";

constexpr std::string_view kCsiVolumeExampleJson = R"({
  "type": "csi",
  "id": "data",
  "plugin_id": "ebs",
  "capacity_min": "10GiB",
  "capability": [{"access_mode": "single-node-writer", "attachment_mode": "file-system"}],
  "mount_options": {"fs_type": "ext4", "mount_flags": ["noatime"]}
}
)";

Status check_volume_type(const std::string& type) {
    if (type == "host" || type == "csi") return {};
    return make_error(Code::InvalidArgument, "invalid volume type {}: expected host or csi", quoted(type));
}

Result<HostVolume> read_volume_file(const Invocation& in, const std::string& text, const std::string& name) {
    model::HostVolumeFile file;
    DROVER_CHECK(parse_spec_hcl(text, name, file));
    DROVER_CHECK(check_volume_type(file.type()));
    HostVolume volume;
    volume.set_id(in.given("id") ? in.text("id") : file.id());
    volume.set_namespace_(file.namespace_());
    volume.set_name(file.name());
    volume.set_plugin_id(file.plugin_id());
    volume.set_node_pool(file.node_pool());
    volume.set_node_id(file.node_id());
    volume.set_host_path(file.host_path());
    *volume.mutable_constraints() = file.constraints();
    *volume.mutable_requested_capabilities() = file.capabilities();
    *volume.mutable_parameters() = file.parameters();
    DROVER_TRY(const auto min_bytes, parse_capacity("capacity_min", file.capacity_min()));
    DROVER_TRY(const auto max_bytes, parse_capacity("capacity_max", file.capacity_max()));
    DROVER_TRY(const auto capacity, parse_capacity("capacity", file.capacity()));
    volume.set_requested_capacity_min_bytes(min_bytes);
    volume.set_requested_capacity_max_bytes(max_bytes);
    volume.set_capacity_bytes(capacity);
    return volume;
}

std::string volume_path(const HostVolume& volume) {
    return "/v1/volume/host/" + api::escape_segment(volume.id());
}

// Waits for the node to finish the pending operation on a host volume. Gives up after 75 seconds, somewhat
// more than the volume plugin's own timeout. Returns NotFound once the volume is deleted.
Status wait_for_node(api::Client& client, HostVolume& volume) {
    const int64_t end = mono_now() + 75 * kSecond;
    for (uint64_t index = 0; model::awaits_node(volume);) {
        if (mono_now() > end)
            return make_error(Code::DeadlineExceeded,
                              "node {} has not responded; the operation continues when it reconnects",
                              limit_id(volume.node_id(), kShortId));
        DROVER_TRY(const auto reply, retry_while_unavailable([&] {
                       return client.get(volume_path(volume), {{"namespace", volume.namespace_()},
                                                               {"index", std::to_string(index)},
                                                               {"wait", "2000ms"}});
                   }));
        index = reply.index();
        volume.Clear();
        DROVER_CHECK(model::json::decode(reply.body, volume));
    }
    if (volume.error().empty()) return {};
    return make_error(Code::Unknown, "node {}: {}", limit_id(volume.node_id(), kShortId), volume.error());
}

std::string volume_text(const HostVolume& volume, size_t length) {
    KeyValues pairs = {{"ID", volume.id()},
                       {"Name", volume.name()},
                       {"Namespace", volume.namespace_()},
                       {"Plugin ID", volume.plugin_id()},
                       {"Node ID", limit_id(volume.node_id(), length)},
                       {"Node Pool", volume.node_pool()},
                       {"Capacity", format_bytes(static_cast<uint64_t>(volume.capacity_bytes()))},
                       {"State", volume.state()},
                       {"Host Path", volume.host_path()}};
    if (!volume.error().empty()) pairs.emplace_back("Error", volume.error());
    return key_values(pairs);
}

std::string volumes_table(const std::vector<HostVolume>& volumes, size_t length) {
    std::vector<Row> rows = {{"ID", "Name", "Namespace", "Plugin ID", "Node ID", "Node Pool", "State"}};
    for (const auto& one : volumes)
        rows.push_back({limit_id(one.id(), length), one.name(), one.namespace_(), one.plugin_id(),
                        limit_id(one.node_id(), length), one.node_pool(), one.state()});
    return volumes.empty() ? "No dynamic host volumes" : table(rows);
}

std::string claims_table(const std::vector<model::HostVolumeClaim>& claims, size_t length) {
    std::vector<Row> rows = {{"ID", "Namespace", "Job ID", "Allocation", "Volume ID", "Volume Name"}};
    for (const auto& one : claims)
        rows.push_back({limit_id(one.id(), length), one.namespace_(), one.job_id(), one.alloc_name(),
                        limit_id(one.volume_id(), length), one.volume_name()});
    return claims.empty() ? "No claims found" : table(rows);
}

// Repeating `volume create` makes another volume, and a job may then get the empty one.
void warn_about_same_name(Invocation& in, api::Client& client, const HostVolume& created) {
    const auto found = get_list<HostVolume>(
        client, "/v1/volumes",
        {{"type", "host"}, {"prefix", created.name()}, {"namespace", created.namespace_()}});
    const auto count = found ? std::ranges::count(*found, created.name(), &HostVolume::name) : 0;
    if (count < 2) return;
    in.io.warn_line(
        fmt::format("Warning: {} volumes now have the name {}, and a job may get any of them. To remove this "
                    "empty one, run: drover volume delete -type host -namespace {} {}",
                    count, quoted(created.name()), created.namespace_(), created.id()));
}

int submit_volume(Invocation& in, std::string_view action, std::string_view done) {
    const auto text = read_text_input(in, in.args[0], 1 << 20);
    if (!text) return fail(in, "Error reading the volume specification: {}", text.error());
    const auto name = in.args[0] == "-" ? "stdin" : in.args[0];
    if (const auto csi = submit_csi_volume(in, *text, name, action == "create")) return *csi;
    auto volume = read_volume_file(in, *text, name);
    if (!volume) return fail(in, "Error reading the volume specification: {}", volume.error());
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::VolumeWriteRequest request;
    *request.mutable_volume() = std::move(*volume);
    request.set_policy_override(in.on("policy-override"));
    cluster::VolumeWriteResponse response;
    // Ask the API not to wait for the node, so that the ID is printed at once.
    if (auto sent = client->put_message(fmt::format("/v1/volume/host/{}", action), request, response,
                                        {{"wait", "1ms"}});
        !sent)
        return fail(in, "Error submitting volume: {}", sent.error());
    auto& stored = *response.mutable_volume();
    in.io.line(fmt::format("{} host volume {} with ID {}", done, stored.name(), stored.id()));
    if (action == "create" && request.volume().id().empty() && request.volume().node_id().empty())
        warn_about_same_name(in, *client, stored);
    if (in.on("detach")) return kExitOk;
    if (auto ready = wait_for_node(*client, stored); !ready)
        return fail(in, "The volume is not ready: {}", ready.error());
    in.io.line("\n" + volume_text(stored, id_length(in)));
    return kExitOk;
}

// Finds the host volume that the first argument names by ID prefix or full name. Name prefixes are not
// accepted, because `volume delete` destroys data.
std::optional<HostVolume> find_volume(Invocation& in, api::Client& client) {
    const auto& typed = in.args[0];
    auto found = get_list<HostVolume>(client, "/v1/volumes", {{"type", "host"}, {"prefix", typed}});
    if (!found) return fail(in, "Error querying volumes: {}", found.error()), std::nullopt;
    const bool named = std::ranges::count(*found, typed, &HostVolume::name) > 0;
    std::erase_if(*found, [&](const HostVolume& one) {
        return named ? one.name() != typed : typed.size() < 2 || !one.id().starts_with(typed);
    });
    if (found->size() == 1) return std::move(found->front());
    if (found->empty())
        fail(in, "No volumes with the name or ID prefix {} found", quoted(typed));
    else
        fail(in, "Prefix matched multiple volumes\n\n{}", volumes_table(*found, kFullId));
    return std::nullopt;
}

// Returns whether the argument refers to a CSI volume. Prints an error and returns nullopt if it is
// ambiguous.
std::optional<bool> names_csi_volume(Invocation& in, api::Client& client) {
    if (in.given("type")) return in.text("type") == "csi";
    const auto& typed = in.args[0];
    const auto csi_volumes = find_csi_volumes(client, typed);
    if (!csi_volumes || csi_volumes->empty()) return false;
    const auto host_volumes =
        get_list<HostVolume>(client, "/v1/volumes", {{"type", "host"}, {"prefix", typed}});
    if (!host_volumes || host_volumes->empty()) return true;
    const bool exact = csi_volumes->front().id() == typed;
    if (!exact || std::ranges::count(*host_volumes, typed, &HostVolume::name) == 0) return exact;
    fail(in, "{} is a host volume and a CSI volume: choose one with -type host or -type csi", quoted(typed));
    return std::nullopt;
}

int volume_init(Invocation& in) {
    if (auto known = check_volume_type(in.text("type")); !known) return fail_text(in, known.error());
    const bool csi = in.text("type") == "csi";
    if (in.on("json"))
        return write_example_spec(in, "volume", "volume.json",
                                  csi ? kCsiVolumeExampleJson : kVolumeExampleJson);
    return write_example_spec(in, "volume", "volume.hcl", csi ? kCsiVolumeExample : kVolumeExample);
}

int volume_create(Invocation& in) {
    return submit_volume(in, "create", "Created");
}

int volume_register(Invocation& in) {
    return submit_volume(in, "register", "Registered");
}

int volume_status(Invocation& in) {
    if (auto known = check_volume_type(in.text("type")); !known) return fail_text(in, known.error());
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.args.empty()) {
        const auto node = in.given("node") ? resolve_node(in, *client, in.text("node")) : "";
        if (!node) return kExitError;
        if (in.text("type") == "csi") return list_csi_volumes(in, *client, *node);
        const auto reply = client->get(
            "/v1/volumes", {{"type", "host"}, {"node_id", *node}, {"node_pool", in.text("node-pool")}});
        if (!reply) return fail(in, "Error querying volumes: {}", reply.error());
        if (wants_data(in)) return print_data(in, reply->body);
        const auto volumes = read_list<HostVolume>(reply->body);
        if (!volumes) return fail(in, "Error querying volumes: {}", volumes.error());
        if (volumes->empty()) warn_of_unknown_namespace(in, *client);
        in.io.line(in.io.bold("Dynamic Host Volumes") + "\n" + volumes_table(*volumes, id_length(in)));
        return in.given("type") ? kExitOk : list_csi_volumes(in, *client, *node);
    }
    if (const auto csi = names_csi_volume(in, *client); csi != false)
        return csi ? show_csi_volume(in, *client) : kExitError;
    const auto found = find_volume(in, *client);
    if (!found) return kExitError;
    HostVolume volume;
    if (auto got = client->get_message(volume_path(*found), volume, {{"namespace", found->namespace_()}});
        !got)
        return fail(in, "Error querying volume: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(volume));
    if (model::Node node; volume.error().empty() &&
                          client->get_message("/v1/node/" + api::escape_segment(volume.node_id()), node))
        volume.set_error(model::volume_fault(node, volume.id()));
    in.io.line(volume_text(volume, id_length(in)));
    if (in.on("short")) return kExitOk;
    in.io.line("\n" + in.io.bold("Allocations"));
    in.io.line(allocs_table({volume.allocations().begin(), volume.allocations().end()},
                            {in.on("verbose"), in.io.clock()}));
    return kExitOk;
}

int volume_delete(Invocation& in) {
    if (auto known = check_volume_type(in.text("type")); !known) return fail_text(in, known.error());
    auto client = make_client(in);
    if (!client) return kExitError;
    if (const auto csi = names_csi_volume(in, *client); csi != false)
        return csi ? delete_csi_volume(in, *client) : kExitError;
    auto volume = find_volume(in, *client);
    if (!volume) return kExitError;
    const auto id = volume->id();
    const auto sent = client->erase(volume_path(*volume), {{"namespace", volume->namespace_()},
                                                           {"force", true_or_false(in.on("force"))}});
    if (!sent) return fail(in, "Error deleting volume: {}", sent.error());
    volume->set_state(std::string(model::kVolumeDeleted));
    if (auto gone = wait_for_node(*client, *volume); !gone && gone.error().code() != Code::NotFound)
        return fail(in, "The volume has not been removed yet: {}", gone.error());
    in.io.line(fmt::format("Successfully deleted volume {}!", quoted(id)));
    return kExitOk;
}

int volume_claim_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = client->get("/v1/volumes/claims", {{"job_id", in.text("job")},
                                                          {"task_group", in.text("group")},
                                                          {"volume_name", in.text("volume-name")},
                                                          {"prefix", in.args.empty() ? "" : in.args[0]}});
    if (!reply) return fail(in, "Error listing claims: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    const auto claims = read_list<model::HostVolumeClaim>(reply->body);
    if (!claims) return fail(in, "Error listing claims: {}", claims.error());
    in.io.line(claims_table(*claims, id_length(in)));
    return kExitOk;
}

int volume_claim_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto found = find_by_id<model::HostVolumeClaim>(in, *client, "/v1/volumes/claims", in.args[0],
                                                          "Error querying claims");
    if (!found) return kExitError;
    if (found->empty()) return fail(in, "No claims with prefix or ID {} found", quoted(in.args[0]));
    if (found->size() > 1)
        return fail(in, "Prefix matched multiple claims\n\n{}", claims_table(*found, kFullId));
    const auto& claim = found->front();
    if (!in.on("y"))
        if (const auto refused =
                refusal(in,
                        fmt::format("{} may then start without the data of its volume. Delete the claim?",
                                    claim.alloc_name()),
                        "Cancelling claim delete"))
            return *refused;
    if (auto sent = client->erase("/v1/volumes/claim/" + claim.id(), {{"namespace", claim.namespace_()}});
        !sent)
        return fail(in, "Error deleting claim: {}", sent.error());
    in.io.line(fmt::format("Task group host volume claim {} successfully deleted", claim.id()));
    return kExitOk;
}

}  // namespace

std::vector<Command> volume_commands() {
    const Flag type{"type", kText,
                    "The volume type: host or csi. It can be omitted when you name an existing volume.",
                    "host"};
    const std::vector<Flag> submit_flags = {{"id", kText, "Update the volume with this ID."},
                                            {"detach", kBool, "Return without waiting for the node."},
                                            {"policy-override", kBool, kIgnoredFlagHelp},
                                            kVerbose};
    return {
        {.name = "volume init",
         .synopsis = "Writes an example volume specification",
         .usage = "[options] [<filename>]",
         .description =
             "The default name is volume.hcl or volume.json. An existing file is never overwritten.",
         .general = General::None,
         .flags = {type, {"json", kBool, "Write JSON instead of HCL."}},
         .args = {0, 1, "This command takes no arguments or one: <filename>"},
         .run = volume_init},
        {.name = "volume create",
         .synopsis = "Creates a host volume or CSI volume",
         .usage = "[options] <input>",
         .description = "Reads the specification from a file (\"-\" for standard input) and waits until the "
                        "volume is ready.",
         .flags = submit_flags,
         .args = one_argument("<input>"),
         .run = volume_create},
        {.name = "volume register",
         .synopsis = "Registers existing storage as a volume",
         .usage = "[options] <input>",
         .description = "The specification needs node_id and host_path for a host volume, or external_id for "
                        "a CSI volume. drover never deletes a registered directory.",
         .flags = submit_flags,
         .args = one_argument("<input>"),
         .run = volume_register},
        {.name = "volume status",
         .synopsis = "Lists volumes, or shows one",
         .usage = "[options] [<id>]",
         .description = "With a name or ID prefix, shows the volume and the allocations that use it.",
         .flags = {type,
                   {"short", kBool, "Omit the allocations."},
                   {"node", kText, "List only volumes on this node."},
                   {"node-pool", kText, "List only host volumes in this node pool."},
                   kVerbose,
                   kJson,
                   kTemplate},
         .args = {0, 1, "This command takes either no arguments or one: <id>"},
         .run = volume_status},
        {.name = "volume delete",
         .synopsis = "Deletes a volume and its data",
         .usage = "[options] <id>",
         .description = "Fails while allocations use the volume. The directory of a host volume added with "
                        "\"volume register\" is kept.",
         .flags = {type,
                   {"force", kBool,
                    "Remove a host volume's record without contacting its node, leaving the directory."},
                   kCsiSecret,
                   kVerbose},
         .args = one_argument("<id>"),
         .run = volume_delete},
        {.name = "volume claim list",
         .synopsis = "Lists the claims on sticky volumes",
         .usage = "[options] [<claim id>]",
         .flags = {{"job", kText, "Show only this job's claims."},
                   {"group", kText, "Show only this task group's claims."},
                   {"volume-name", kText, "Show only claims on volumes with this name."},
                   kVerbose,
                   kJson,
                   kTemplate},
         .args = {0, 1, "This command takes either no arguments or one: <claim_id>"},
         .run = volume_claim_list},
        {.name = "volume claim delete",
         .synopsis = "Deletes a claim on a sticky volume",
         .usage = "[options] <id>",
         .description = "Use it when the volume's node is lost. The replacement allocation can then use any "
                        "matching volume, without the original data.",
         .flags = {{"y", kBool, "Do not ask for confirmation."}, kVerbose},
         .args = one_argument("<id>"),
         .run = volume_claim_delete},
    };
}

}  // namespace drover::cli
