// SPDX-License-Identifier: Apache-2.0
// volume init, create, register, status, delete, and volume claim. What they do for CSI is in csi_verbs.cpp.
#include "base/files.h"
#include "base/strings.h"
#include "cli/volume/csi_commands.h"
#include "cli/framework/follow.h"
#include "cli/output/show.h"
#include "cli/framework/spec_file.h"
#include "cli/verbs.h"
#include "model/volumes.h"
#include "proto/cluster/volumes.pb.h"

namespace drover::cli {
namespace {

using model::HostVolume;

constexpr std::string_view kVolumeExample = R"(# A host volume: drover volume create FILE
type      = "host"
name      = "data"    # jobs ask for this as the source of a volume block
plugin_id = "mkdir"

# Without node_id, a node that meets these and has no volume of this name yet.
# node_pool = "default"
# constraint {
#   attribute = "${meta.rack}"
#   value     = "r1"
# }

# The directory is root's and closed to others, unless this says otherwise.
parameters = {
  mode = "0770"
  uid  = 65534
  gid  = 65534
}

# What jobs may ask for as access_mode.
capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}
capability {
  access_mode     = "single-node-reader-only"
  attachment_mode = "file-system"
}
)";

Status check_volume_type(const std::string& type) {
    if (type == "host" || type == "csi") return {};
    return make_error(Code::InvalidArgument, "the type is {}: host or csi is expected", quoted(type));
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
    DROVER_TRY(const auto least, capacity_of("capacity_min", file.capacity_min()));
    DROVER_TRY(const auto most, capacity_of("capacity_max", file.capacity_max()));
    DROVER_TRY(const auto has, capacity_of("capacity", file.capacity()));
    volume.set_requested_capacity_min_bytes(least);
    volume.set_requested_capacity_max_bytes(most);
    volume.set_capacity_bytes(has);
    return volume;
}

std::string volume_path(const HostVolume& volume) {
    return "/v1/volume/host/" + api::escape_segment(volume.id());
}

// Until its node has done what was asked, or for longer than a plugin may take. NotFound: it is gone.
Status wait_for_node(api::Client& client, HostVolume& volume) {
    const int64_t end = mono_now() + 75 * kSecond;
    for (uint64_t index = 0; model::awaits_node(volume);) {
        if (mono_now() > end)
            return make_error(Code::DeadlineExceeded,
                              "node {} has not answered yet; it will do this when it is back",
                              limit_id(volume.node_id(), kShortId));
        DROVER_TRY(const auto reply, outlast_restart([&] {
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

int submit_volume(Invocation& in, std::string_view verb, std::string_view done) {
    const auto text = read_input(in, in.args[0], 1 << 20);
    if (!text) return fail(in, "Error reading the volume's file: {}", text.error().message());
    const auto name = in.args[0] == "-" ? "stdin" : in.args[0];
    if (const auto of_plugin = submit_csi_volume(in, *text, name, verb == "create")) return *of_plugin;
    auto volume = read_volume_file(in, *text, name);
    if (!volume) return fail(in, "Error reading the volume's file: {}", volume.error().message());
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::VolumeWriteRequest request;
    *request.mutable_volume() = std::move(*volume);
    request.set_policy_override(in.on("policy-override"));
    cluster::VolumeWriteResponse response;
    if (auto sent = client->put_message(fmt::format("/v1/volume/host/{}", verb), request, response); !sent)
        return fail(in, "Error submitting volume: {}", sent.error().message());
    auto& made = *response.mutable_volume();
    in.io.line(fmt::format("{} host volume {} with ID {}", done, made.name(), made.id()));
    if (in.on("detach")) return kExitOk;
    if (auto ready = wait_for_node(*client, made); !ready)
        return fail(in, "The volume is not ready: {}", ready.error().message());
    in.io.line("\n" + volume_text(made, id_length(in)));
    return kExitOk;
}

// By a prefix of its id, or by its whole name: `volume delete` removes data.
std::optional<HostVolume> find_volume(Invocation& in, api::Client& client) {
    const auto& typed = in.args[0];
    auto found = get_list<HostVolume>(client, "/v1/volumes", {{"type", "host"}, {"prefix", typed}});
    if (!found) return fail(in, "Error querying volumes: {}", found.error().message()), std::nullopt;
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

// Without -type: whether the argument names a CSI volume and no host volume. Nothing when it names both.
std::optional<bool> names_csi_volume(Invocation& in, api::Client& client) {
    if (in.given("type")) return in.text("type") == "csi";
    const auto& typed = in.args[0];
    const auto of_plugins = find_csi_volumes(client, typed);
    if (!of_plugins || of_plugins->empty()) return false;
    const auto of_hosts = get_list<HostVolume>(client, "/v1/volumes", {{"type", "host"}, {"prefix", typed}});
    if (!of_hosts || of_hosts->empty()) return true;
    const bool whole = of_plugins->front().id() == typed;
    if (!whole || std::ranges::count(*of_hosts, typed, &HostVolume::name) == 0) return whole;
    fail(in, "{} is a host volume and a CSI volume: say which with -type host or -type csi", quoted(typed));
    return std::nullopt;
}

}  // namespace

int volume_init(Invocation& in) {
    if (auto known = check_volume_type(in.text("type")); !known)
        return fail_text(in, known.error().message());
    const auto path = in.args.empty() ? "volume.hcl" : in.args[0];
    if (path_exists(path)) return fail(in, "File {} already exists", quoted(path));
    if (auto written = write_file(path, in.text("type") == "csi" ? kCsiVolumeExample : kVolumeExample, 0644);
        !written)
        return fail_text(in, written.error().message());
    in.io.line("Example volume specification written to " + path);
    return kExitOk;
}

int volume_create(Invocation& in) {
    return submit_volume(in, "create", "Created");
}

int volume_register(Invocation& in) {
    return submit_volume(in, "register", "Registered");
}

int volume_status(Invocation& in) {
    if (auto known = check_volume_type(in.text("type")); !known)
        return fail_text(in, known.error().message());
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.args.empty()) {
        const auto node = in.given("node") ? resolve_node(in, *client, in.text("node")) : "";
        if (!node) return kExitError;
        if (in.text("type") == "csi") return list_csi_volumes(in, *client, *node);
        const auto reply = client->get(
            "/v1/volumes", {{"type", "host"}, {"node_id", *node}, {"node_pool", in.text("node-pool")}});
        if (!reply) return fail(in, "Error querying volumes: {}", reply.error().message());
        if (wants_data(in)) return print_data(in, reply->body);
        const auto volumes = read_list<HostVolume>(reply->body);
        if (!volumes) return fail(in, "Error querying volumes: {}", volumes.error().message());
        in.io.line(in.io.bold("Dynamic Host Volumes") + "\n" + volumes_table(*volumes, id_length(in)));
        return in.given("type") ? kExitOk : list_csi_volumes(in, *client, *node);
    }
    if (const auto of_plugin = names_csi_volume(in, *client); of_plugin != false)
        return of_plugin ? show_csi_volume(in, *client) : kExitError;
    const auto found = find_volume(in, *client);
    if (!found) return kExitError;
    HostVolume volume;
    if (auto got = client->get_message(volume_path(*found), volume, {{"namespace", found->namespace_()}});
        !got)
        return fail(in, "Error querying volume: {}", got.error().message());
    if (wants_data(in)) return print_data(in, model::json::encode(volume));
    in.io.line(volume_text(volume, id_length(in)));
    if (in.on("short")) return kExitOk;
    in.io.line("\n" + in.io.bold("Allocations"));
    in.io.line(allocs_table({volume.allocations().begin(), volume.allocations().end()},
                            {in.on("verbose"), in.io.clock()}));
    return kExitOk;
}

int volume_delete(Invocation& in) {
    if (auto known = check_volume_type(in.text("type")); !known)
        return fail_text(in, known.error().message());
    auto client = make_client(in);
    if (!client) return kExitError;
    if (const auto of_plugin = names_csi_volume(in, *client); of_plugin != false)
        return of_plugin ? delete_csi_volume(in, *client) : kExitError;
    auto volume = find_volume(in, *client);
    if (!volume) return kExitError;
    const auto id = volume->id();
    const auto sent = client->erase(volume_path(*volume), {{"namespace", volume->namespace_()},
                                                           {"force", true_or_false(in.on("force"))}});
    if (!sent) return fail(in, "Error deleting volume: {}", sent.error().message());
    volume->set_state(std::string(model::kVolumeDeleted));
    if (auto gone = wait_for_node(*client, *volume); !gone && gone.error().code() != Code::NotFound)
        return fail(in, "The volume is not removed yet: {}", gone.error().message());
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
    if (!reply) return fail(in, "Error listing claims: {}", reply.error().message());
    if (wants_data(in)) return print_data(in, reply->body);
    const auto claims = read_list<model::HostVolumeClaim>(reply->body);
    if (!claims) return fail(in, "Error listing claims: {}", claims.error().message());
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
        return fail(in, "Error deleting claim: {}", sent.error().message());
    in.io.line(fmt::format("Task group host volume claim {} successfully deleted", claim.id()));
    return kExitOk;
}

}  // namespace drover::cli
