// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/csi/mounts.h"

#include <filesystem>

#include "agent/common/failpoint.h"
#include "base/directory.h"
#include "base/files.h"
#include "base/log.h"
#include "base/uuid.h"
#include "proto/cluster/csi.pb.h"

namespace drover::agent {
namespace {

using client::CSIMount;

std::string record_path(const std::string& state_dir, const CSIMount& mount) {
    return fmt::format("{}/csi/mounts/{}.{}.record", state_dir, mount.alloc_id(), mount.volume_id());
}

std::optional<CSIMount> recorded(const std::string& state_dir, const CSIMount& mount) {
    const auto bytes = read_file(record_path(state_dir, mount));
    if (CSIMount found; bytes && found.ParseFromString(*bytes) && !found.alloc_id().empty()) return found;
    return std::nullopt;
}

std::string volume_dir_of(const CSIMount& mount) {
    return mount.subdir().empty() ? mount.volume_id() : join_path(mount.volume_id(), mount.subdir());
}

// The staging and target paths are relative to the plugin's directory.
std::string stage_of(const CSIMount& mount) {
    return fmt::format("/staging/{}/{}", mount.namespace_(), volume_dir_of(mount));
}
std::string target_of(const CSIMount& mount) {
    return fmt::format("/per-alloc/{}/{}", mount.alloc_id(), volume_dir_of(mount));
}

std::string parent_of(const std::string& path) {
    return path.substr(0, path.rfind('/'));
}

// Removes only an empty directory: if the volume is still mounted, the contents are user data.
Status remove_mount_point(const std::string& plugin_dir, const std::string& path) {
    const auto dir = Directory::open(plugin_dir);
    if (!dir) return dir.error().code() == Code::NotFound ? Status() : dir.error();
    return dir->remove_empty(path);
}

Status check_mount_names(const CSIMount& mount) {
    if (!is_uuid(mount.alloc_id()))
        return make_error(Code::InvalidArgument, "{:?} is not a UUID", mount.alloc_id());
    DROVER_CHECK(model::check_csi_id("the namespace", mount.namespace_()));
    DROVER_CHECK(model::check_csi_id("the volume ID", mount.volume_id()));
    return model::check_csi_id("the plugin ID", mount.plugin_id());
}

cluster::CSIClaimRequest claim_request(const CSIMount& mount) {
    cluster::CSIClaimRequest request;
    request.set_alloc_id(mount.alloc_id());
    request.set_namespace_(mount.namespace_());
    request.set_volume_id(mount.volume_id());
    return request;
}

// Marks transient errors as retryable. In CSI, Aborted means that another call for the volume is in progress.
Error classify_retry(Error error) {
    const auto code = error.code();
    const bool transient =
        code == Code::Unavailable || code == Code::Aborted || code == Code::DeadlineExceeded;
    return std::move(error).with_retry(transient ? Retry::Yes : Retry::No);
}

template <class Request>
Request mount_request(const model::CSIVolume& volume) {
    const auto& claim = volume.claims(0);
    Request request;
    request.set_volume_id(volume.external_id());
    *request.mutable_publish_context() = volume.attachments(0).publish_context();
    *request.mutable_volume_capability() = model::csi_capability(volume, claim.mode(), claim.mount_options());
    *request.mutable_secrets() = volume.secrets();
    *request.mutable_volume_context() = volume.context();
    return request;
}

Status expand_mount(const CsiPlugin& plugin, const CSIMount& mount, csi::NodeExpandVolumeRequest request,
                    const IsCancelled& cancelled) {
    const auto& base = plugin.endpoint.base_dir;
    request.set_volume_path(base + target_of(mount));
    if (plugin.info.node_info().requires_node_stage_volume())
        request.set_staging_target_path(base + stage_of(mount));
    DROVER_CHECK(plugin.endpoint.call("Node/NodeExpandVolume", request, cancelled));
    return {};
}

}  // namespace

std::string csi_plugin_link(const std::string& state_dir, const std::string& plugin_id) {
    return fmt::format("{}/csi/node/{}", state_dir, plugin_id);
}

std::string csi_plugin_dir(const std::string& state_dir, const std::string& plugin_id) {
    const auto path = csi_plugin_link(state_dir, plugin_id);
    std::error_code not_a_link;
    const auto adopted = std::filesystem::read_symlink(path, not_a_link);
    return not_a_link ? path : adopted.string();
}

// Kept short: a plugin without file system isolation binds a socket here, whose path is limited to 107 bytes.
std::string csi_socket_dir(const std::string& state_dir, const std::string& alloc_id,
                           const std::string& task) {
    return fmt::format("{}/csi/sockets/{}.{}", state_dir, alloc_id.substr(0, 13), task);
}

std::string csi_mount_point(const std::string& state_dir, const CSIMount& mount) {
    return csi_plugin_dir(state_dir, mount.plugin_id()) +
           target_of(recorded(state_dir, mount).value_or(mount));
}

CSIMount csi_mount_of(const model::Allocation& alloc, const model::AllocVolume& given) {
    CSIMount mount;
    mount.set_alloc_id(alloc.id());
    mount.set_namespace_(alloc.namespace_());
    mount.set_volume_id(given.id());
    mount.set_plugin_id(given.csi_plugin());
    return mount;
}

// ---- records

std::shared_ptr<void> CsiMounts::lock(const CSIMount& of) {
    const std::pair key(of.namespace_(), of.volume_id());
    std::unique_lock held(mutex_);
    freed_.wait(held, [&] { return busy_.insert(key).second; });
    return {nullptr, [this, key](void*) {
                const std::lock_guard again(mutex_);
                busy_.erase(key);
                freed_.notify_all();
            }};
}

Status write_csi_record(const std::string& state_dir, const CSIMount& mount) {
    DROVER_CHECK(check_mount_names(mount));
    DROVER_CHECK(make_dirs(state_dir + "/csi/mounts"));
    DROVER_CHECK(write_file_durable(record_path(state_dir, mount), mount.SerializeAsString()));
    failpoint("csi_record");
    return {};
}

std::vector<CSIMount> CsiMounts::all() const {
    const auto folder = state_dir_ + "/csi/mounts/";
    std::vector<CSIMount> out;
    for (const auto& name : list_dir(folder).value_or(std::vector<std::string>()))
        if (CSIMount one; name.ends_with(".record") &&
                          one.ParseFromString(read_file(folder + name).value_or("")) &&
                          check_mount_names(one))
            out.push_back(std::move(one));
    return out;
}

std::vector<CSIMount> CsiMounts::mounts_sharing_stage(const CSIMount& mount) const {
    auto others = all();
    std::erase_if(others, [&](const CSIMount& one) {
        return one.alloc_id() == mount.alloc_id() || stage_of(one) != stage_of(mount) ||
               one.external_id().empty();
    });
    return others;
}

bool CsiMounts::is_mounted(const CSIMount& wanted) const {
    const auto found = recorded(state_dir_, wanted);
    return found && found->mounted() && found->boot_id() == boot_id_;
}

// ---- mount

Result<std::string> CsiMounts::mount(CSIMount wanted, const IsCancelled& cancelled) {
    DROVER_CHECK(check_mount_names(wanted));
    const auto held = lock(wanted);
    if (is_mounted(wanted)) return "";
    const auto plugin = plugins_.find(wanted.plugin_id(), CsiRole::Node);
    if (!plugin) return classify_retry(plugin.error());
    if (!recorded(state_dir_, wanted)) DROVER_CHECK(write(wanted));
    auto claim = servers_.call<cluster::CSIClaimResponse>("CSI.Claim", claim_request(wanted), cancelled);
    if (!claim && claim.error().code() == Code::FailedPrecondition) return std::move(claim).error();
    if (!claim) return "cannot reach the servers: " + claim.error().message();
    if (!claim->waits().empty()) return claim->waits();
    const auto& volume = claim->volume();
    if (volume.plugin_id() != wanted.plugin_id() || volume.claims().empty() || volume.attachments().empty())
        return make_error(Code::FailedPrecondition, "it was re-registered with plugin {:?}",
                          volume.plugin_id());
    if (auto published = publish(wanted, *plugin, volume, cancelled); !published)
        return classify_retry(std::move(published).error());
    return "";
}

Status CsiMounts::publish(CSIMount& mount, const CsiPlugin& plugin, const model::CSIVolume& volume,
                          const IsCancelled& cancelled) {
    for (const auto& other : all())  // a volume is staged only once
        if (other.namespace_() == mount.namespace_() && other.volume_id() == mount.volume_id() &&
            !other.subdir().empty())
            mount.set_subdir(other.subdir());
    mount.set_external_id(volume.external_id());
    mount.set_boot_id(boot_id_);
    DROVER_CHECK(write(mount));
    const auto here = csi_plugin_dir(state_dir_, mount.plugin_id());
    DROVER_CHECK(make_dirs(here));
    // Access the directory through a descriptor, because the plugin's task can write in it.
    DROVER_TRY(const auto dir, Directory::open(here));
    const auto& endpoint = plugin.endpoint;
    const auto& capabilities = plugin.info.node_info();
    const auto stage = capabilities.requires_node_stage_volume() ? endpoint.base_dir + stage_of(mount) : "";
    if (!stage.empty() && std::ranges::none_of(mounts_sharing_stage(mount),
                                               [this](const auto& one) { return is_mounted(one); })) {
        DROVER_CHECK(dir.ensure_dir(stage_of(mount), {0700}));
        auto request = mount_request<csi::NodeStageVolumeRequest>(volume);
        request.set_staging_target_path(stage);
        DROVER_CHECK(endpoint.call("Node/NodeStageVolume", request, cancelled));
        failpoint("csi_called");
    }
    DROVER_CHECK(dir.ensure_dir(parent_of(target_of(mount)), {0700}));
    auto request = mount_request<csi::NodePublishVolumeRequest>(volume);
    request.set_staging_target_path(stage);
    request.set_target_path(endpoint.base_dir + target_of(mount));
    request.set_readonly(!volume.claims(0).writes());
    DROVER_CHECK(endpoint.call("Node/NodePublishVolume", request, cancelled));
    failpoint("csi_called");
    if (volume.node_expansion() && capabilities.supports_expand() && !request.readonly()) {
        csi::NodeExpandVolumeRequest grow;
        grow.set_volume_id(volume.external_id());
        grow.mutable_capacity_range()->set_required_bytes(volume.capacity());
        *grow.mutable_volume_capability() = request.volume_capability();
        *grow.mutable_secrets() = volume.secrets();
        if (const auto grown = expand_mount(plugin, mount, std::move(grow), cancelled); !grown)
            log::warn("client.csi", "cannot expand a volume on this node",
                      {{"volume_id", mount.volume_id()}, {"error", grown.error().message()}});
    }
    mount.set_mounted(true);
    return write(mount);
}

Status CsiMounts::expand(const std::string& plugin_id, csi::NodeExpandVolumeRequest request,
                         const IsCancelled& cancelled) {
    DROVER_TRY(const auto plugin, plugins_.find(plugin_id, CsiRole::Node));
    for (const auto& mount : all()) {
        if (mount.plugin_id() != plugin_id || mount.external_id() != request.volume_id()) continue;
        const auto held = lock(mount);
        if (is_mounted(mount)) return expand_mount(plugin, mount, std::move(request), cancelled);
    }
    return {};
}

// ---- unmount

Status CsiMounts::unmount(const CSIMount& wanted, const IsCancelled& cancelled) {
    if (!check_mount_names(wanted)) return {};  // a volume with invalid names was never mounted
    const auto held = lock(wanted);
    auto mount = recorded(state_dir_, wanted);
    if (!mount) return {};
    if (!mount->external_id().empty()) {
        mount->set_mounted(false);
        DROVER_CHECK(write(*mount));
        DROVER_CHECK(unpublish(*mount, cancelled));
        mount->clear_external_id();
        DROVER_CHECK(write(*mount));
    }
    DROVER_CHECK(servers_.call<cluster::WriteMeta>("CSI.Release", claim_request(*mount), cancelled)
                     .context("release the claim"));
    failpoint("csi_called");
    return remove_tree(record_path(state_dir_, *mount));
}

Status CsiMounts::unpublish(const CSIMount& mount, const IsCancelled& cancelled) {
    const auto plugin = plugins_.find(mount.plugin_id(), CsiRole::Node);
    // The plugin is needed to unmount, unless the host has rebooted and the mount is already gone.
    if (!plugin && mount.boot_id() == boot_id_) return plugin.error();
    const auto here = csi_plugin_dir(state_dir_, mount.plugin_id());
    const auto undo = [&](const std::string& method, const std::string& path, bool call_plugin) -> Status {
        if (call_plugin) {
            csi::UnmountRequest request;
            request.set_volume_id(mount.external_id());
            request.set_path(plugin->endpoint.base_dir + path);
            if (auto done = plugin->endpoint.call(method, request, cancelled);
                !done && done.error().code() != Code::NotFound)
                return std::move(done).error();
            failpoint("csi_called");
        }
        DROVER_CHECK(remove_mount_point(here, path));
        if (!mount.subdir().empty()) static_cast<void>(remove_mount_point(here, parent_of(path)));
        return {};
    };
    DROVER_CHECK(undo("Node/NodeUnpublishVolume", target_of(mount), plugin.has_value()));
    // Try to remove the allocation's mount directory, which succeeds once its last volume is unmounted. This
    // cannot race with a mount, because an allocation's volumes are handled one at a time.
    static_cast<void>(remove_mount_point(here, "/per-alloc/" + mount.alloc_id()));
    if (!mounts_sharing_stage(mount).empty()) return {};
    return undo("Node/NodeUnstageVolume", stage_of(mount),
                plugin && plugin->info.node_info().requires_node_stage_volume());
}

}  // namespace drover::agent
