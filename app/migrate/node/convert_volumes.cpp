// SPDX-License-Identifier: Apache-2.0
// Converts an allocation's volumes and CSI plugins. A running plugin has Nomad's directories mounted, so its
// socket and mount points stay there, and drover's state directory links to them.
#include <filesystem>

#include "agent/storage/csi/mounts.h"
#include "base/strings.h"
#include "migrate/node/convert.h"
#include "model/csi.h"
#include "model/volumes.h"

namespace drover::migrate {
namespace {

Status convert_csi_mount(const NodeContext& node, const Record& stub, model::AllocVolume& volume,
                         ConvertedAlloc& out) {
    // PLUGIN_DIR/per-alloc/ALLOC/VOLUME/SUBDIR
    const auto source = valid_utf8(string_member(member(stub, "MountInfo"), "Source"));
    if (source.empty()) return Error(Code::FailedPrecondition, "Nomad has not recorded its mount");
    volume.set_id(string_member(stub, "VolumeID"));
    volume.set_csi_plugin(string_member(stub, "PluginID"));
    DROVER_CHECK(model::check_csi_id("its ID", volume.id()));
    DROVER_CHECK(model::check_csi_id("its plugin's ID", volume.csi_plugin()));
    auto mount = agent::csi_mount_of(out.alloc, volume);
    mount.set_external_id(valid_utf8(string_member(stub, "VolumeExternalID")));
    mount.set_subdir(std::filesystem::path(source).filename().string());
    mount.set_boot_id(node.boot_id);
    mount.set_mounted(true);
    const auto target = fmt::format("/per-alloc/{}/{}/{}", mount.alloc_id(), volume.id(), mount.subdir());
    if (!source.ends_with(target) || !is_file_name(mount.subdir()))
        return make_error(Code::DataLoss, "it is mounted at {}, expected ...{}", source, target);
    for (const auto& other : out.mounts)
        if (other.volume_id() == mount.volume_id() && other.subdir() != mount.subdir())
            return Error(Code::Unimplemented, "it is mounted twice, in different modes");
    out.links[agent::csi_plugin_link(node.config.client().state_dir(), mount.plugin_id())] =
        source.substr(0, source.size() - target.size());
    out.mounts.push_back(std::move(mount));
    return {};
}

Status link_csi_plugin(const NodeContext& node, const model::Task& task, ConvertedAlloc& out) {
    const auto& plugin = task.csi_plugin_config();
    const auto& state_dir = node.config.client().state_dir();
    DROVER_CHECK(model::check_csi_id("its CSI plugin's ID", plugin.id()));
    out.links[agent::csi_socket_dir(state_dir, out.alloc.id(), task.name())] =
        fmt::format("{}/csi/plugins/{}", node.nomad_state_dir, out.alloc.id());
    if (plugin.type() != "controller")
        out.links[agent::csi_plugin_link(state_dir, plugin.id())] =
            fmt::format("{}/csi/{}/{}", node.nomad_state_dir, plugin.type(), plugin.id());
    return {};
}

}  // namespace

Status convert_volumes(const NodeContext& node, const NomadAlloc& from, ConvertedAlloc& out) {
    auto& volumes = *out.alloc.mutable_volumes();
    for (const auto& [block, request] : from.group().volumes()) {
        if (request.type() == model::kCsiVolume) {
            DROVER_CHECK(convert_csi_mount(node, member(from.csi_volumes, block), volumes[block], out)
                             .context(fmt::format("volume {:?}", block)));
            continue;
        }
        for (const auto& volume : node.nomad.host_volumes) {
            if (volume.name() != model::volume_source(request, from.alloc.name())) continue;
            volumes[block].set_id(volume.id());
            volumes[block].set_path(volume.host_path());
        }
    }
    for (const auto& task : from.group().tasks())
        if (task.has_csi_plugin_config() && from.tasks.at(task.name()).running())
            DROVER_CHECK(link_csi_plugin(node, task, out));
    return {};
}

}  // namespace drover::migrate
