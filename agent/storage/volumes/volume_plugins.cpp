// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/volumes/volume_plugins.h"

#include <fcntl.h>
#include <sys/file.h>

#include <thread>

#include "base/files.h"
#include "base/log.h"
#include "base/uuid.h"
#include "model/json/json.h"
#include "model/volumes.h"
#include "oneshot/plugins.h"

namespace drover::agent {
namespace {

std::string volume_records(const std::string& state_dir) {
    return state_dir + "/volumes";
}

Result<model::HostVolume> read_volume_record(const std::string& file) {
    DROVER_TRY(const auto bytes, read_file(file));
    model::HostVolume volume;
    if (!volume.ParseFromString(bytes))
        return make_error(Code::DataLoss, "{} is not a valid volume record", file);
    return volume;
}

// Locks a volume. If a plugin left over from a killed agent holds the lock, waits up to the plugin timeout.
// After that, the holder is hung or is a daemon that inherited the lock, so the lock file is replaced.
Result<UniqueFd> lock_volume(const std::string& file, const std::function<bool()>& given_up) {
    const int64_t end = mono_now() + oneshot::kDefaultTimeoutNs;
    while (!given_up || !given_up()) {
        UniqueFd fd(::open(file.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0600));
        if (!fd) return Error::from_errno("open " + file);
        if (::flock(fd.get(), LOCK_EX | LOCK_NB) == 0) return fd;
        if (errno != EWOULDBLOCK) return Error::from_errno("lock " + file);
        if (mono_now() > end) DROVER_CHECK(remove_tree(file));
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
    return make_error(Code::Cancelled, "the agent is shutting down");
}

oneshot::StringMap volume_environment(const VolumePlugins& plugins, const model::HostVolume& volume) {
    model::MapValue parameters;
    for (const auto& [name, value] : volume.parameters())
        (*parameters.mutable_fields())[name].set_string_value(value);
    oneshot::StringMap out = {
        {"DHV_VOLUMES_DIR", plugins.volumes_dir}, {"DHV_PLUGIN_DIR", plugins.plugin_dir},
        {"DHV_NAMESPACE", volume.namespace_()},   {"DHV_VOLUME_NAME", volume.name()},
        {"DHV_VOLUME_ID", volume.id()},           {"DHV_NODE_ID", volume.node_id()},
        {"DHV_NODE_POOL", volume.node_pool()},    {"DHV_PARAMETERS", model::json::encode_value(parameters)}};
    if (volume.state() == model::kVolumeDeleted) {
        // Always pass a path, even if `create` failed and returned none. Plugin scripts delete this path
        // recursively, so an empty value would be dangerous.
        out["DHV_CREATED_PATH"] =
            volume.host_path().empty() ? join_path(plugins.volumes_dir, volume.id()) : volume.host_path();
    } else {
        out["DHV_CAPACITY_MIN_BYTES"] = std::to_string(volume.requested_capacity_min_bytes());
        out["DHV_CAPACITY_MAX_BYTES"] = std::to_string(volume.requested_capacity_max_bytes());
    }
    return out;
}

Status make_by_plugin(const oneshot::Call& call, const std::string& record, model::HostVolume& volume) {
    const auto made = oneshot::create_volume(call);
    // On failure, leave the volume's record on disk unchanged if the servers requested the operation
    // (modify_index is not 0) or if the call was cancelled. Any other failure comes from restoring the volume
    // at agent start. It is saved in the record below, so that check_restored() keeps tasks from using the
    // volume.
    if (!made && (volume.modify_index() != 0 || made.error().code() == Code::Cancelled)) return made.error();
    if (made) {
        volume.set_host_path(made->path);
        volume.set_capacity_bytes(made->bytes);
    }
    volume.set_error(made ? "" : made.error().message());
    DROVER_CHECK(write_file_durable(record, volume.SerializeAsString()));
    return made ? Status() : Status(made.error());
}

}  // namespace

Status VolumePlugins::reconcile(model::HostVolume& volume) const {
    if (!is_uuid(volume.id()))
        return make_error(Code::InvalidArgument, "volume ID {:?} is not a UUID", volume.id());
    DROVER_CHECK(make_dirs(volume_records(state_dir), 0700));
    DROVER_CHECK(make_dirs(volumes_dir, 0700));
    const auto record = join_path(volume_records(state_dir), volume.id());
    const bool deletes = volume.state() == model::kVolumeDeleted;
    if (deletes) {
        // Take the path from the local record, because the servers may never have received it.
        if (const auto known = read_volume_record(record)) volume.set_host_path(known->host_path());
        DROVER_CHECK(remove_tree(record));
    }
    DROVER_TRY(const auto lock, lock_volume(record + ".lock", given_up));
    const oneshot::Call call{.folder = plugin_dir,
                             .plugin = volume.plugin_id(),
                             .environment = volume_environment(*this, volume),
                             .given_up = given_up,
                             .lock_fd = lock.get()};
    auto done = deletes ? oneshot::delete_volume(call) : make_by_plugin(call, record, volume);
    // Remove the lock file, because a daemon started by the plugin may hold the lock forever.
    ::unlink((record + ".lock").c_str());
    return done;
}

std::vector<model::HostVolume> VolumePlugins::recorded() const {
    std::vector<model::HostVolume> out;
    const auto names = list_dir(volume_records(state_dir)).value_or(std::vector<std::string>());
    for (const auto& name : names) {
        if (!is_uuid(name)) continue;
        auto volume = read_volume_record(join_path(volume_records(state_dir), name));
        if (!volume) {
            log::error("client", "cannot restore a host volume", {{"error", volume.error().message()}});
            continue;
        }
        volume->clear_modify_index();
        out.push_back(std::move(*volume));
    }
    return out;
}

Status write_volume_record(const std::string& state_dir, const model::HostVolume& volume) {
    DROVER_CHECK(make_dirs(volume_records(state_dir), 0700));
    return write_file_durable(join_path(volume_records(state_dir), volume.id()), volume.SerializeAsString());
}

Status remove_volume_record(const std::string& state_dir, const std::string& volume_id) {
    return remove_tree(join_path(volume_records(state_dir), volume_id));
}

bool is_made_by_external_plugin(const std::string& state_dir, const std::string& volume_id) {
    return path_exists(join_path(volume_records(state_dir), volume_id));
}

Status check_restored(const std::string& state_dir, const std::string& volume_id) {
    const auto volume = read_volume_record(join_path(volume_records(state_dir), volume_id));
    if (!volume || volume->error().empty()) return {};
    return make_error(Code::FailedPrecondition, "volume {:?} could not be restored: {}", volume->name(),
                      volume->error());
}

}  // namespace drover::agent
