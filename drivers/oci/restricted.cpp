// SPDX-License-Identifier: Apache-2.0
#include "drivers/oci/restricted.h"

#include <algorithm>

#include "base/hash.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/root_guards.h"

namespace drover::drivers::oci {
namespace {

constexpr uint32_t kMappedIds = 65'536;
// Above the ranges of /etc/subuid and of systemd, and below 2^31.
constexpr uint32_t kFirstHostId = 0x7000'0000;
constexpr uint32_t kIdRanges = 4000;

// For files that only the agent and the driver can name.
Result<Directory::Entry> find_trusted(const std::string& path) {
    const size_t slash = path.rfind('/');
    DROVER_TRY(const auto parent, Directory::open(path.substr(0, slash + 1)));
    return parent.find(path.substr(slash + 1));
}

}  // namespace

IdMap id_range_of(const std::string& job_namespace) {
    const auto range = static_cast<uint32_t>(fnv64(job_namespace.data(), job_namespace.size()) % kIdRanges);
    return {kFirstHostId + range * kMappedIds, kMappedIds};
}

Result<images::Image> map_layers(images::Image image, const std::string& store_dir, IdMapper& mapper) {
    DROVER_TRY(const auto mapped, mapper.map(store_dir, true));
    for (auto& layer : image.layers) {
        if (!layer.starts_with(store_dir))
            return make_error(Code::Internal, "layer {} is not in {}", layer, store_dir);
        layer.replace(0, store_dir.size(), mapped);
    }
    return image;
}

Status map_mounts(const IdMap& ids, const std::string& writable_dir, IdMapper& mapper, Bundle& bundle) {
    for (BindMount& mount : bundle.mounts) {
        if (!mount.type.empty()) continue;
        if (mount.source.starts_with(writable_dir + "/")) {
            DROVER_TRY(const auto created, find_trusted(mount.source));
            if (created.owner == Owner{}) DROVER_CHECK(created.set_owner({ids.first, ids.first}));
            continue;
        }
        // On NFS, and on tmpfs before Linux 6.3, the container gets the permissions of "others".
        auto mapped = mapper.map(mount.source);
        if (!mapped && mapped.error().code() != Code::Unimplemented) return std::move(mapped).error();
        if (mapped) mount.source = std::move(*mapped);
    }
    return {};
}

Status write_userns_config(const sdk::TaskConfig& task, const IdMap& ids, const std::string& dir,
                           Bundle& bundle) {
    auto used = bundle.groups;
    used.insert(used.end(), {bundle.uid, bundle.gid});
    if (const auto highest = std::ranges::max(used); highest >= ids.count)
        return make_error(Code::InvalidArgument,
                          "user: expected IDs below {} at isolation level restricted, found {}", ids.count,
                          highest);
    // A user namespace cannot join or configure the allocation's network. The runtime starts in it instead.
    bundle.network.reset();
    bundle.sysctls.clear();
    repeat_locked_options(bundle);
    for (const auto& output : {task.stdout_path, task.stderr_path})  // images reopen /dev/stdout
        if (const auto fifo = find_trusted(output); fifo && S_ISFIFO(fifo->mode))
            DROVER_CHECK(fifo->set_owner({ids.first + bundle.uid, ids.first + bundle.gid}));
    DROVER_CHECK(expose_root(dir, ids, bundle));
    // Device hooks read the configuration as the container's root.
    const std::string config = userns_run_dir(dir) + "/config.json";
    DROVER_CHECK(write_config(dir, config, bundle));
    DROVER_TRY(const auto written, find_trusted(config));
    return written.set_permissions({0640, Owner{0, ids.first}});
}

Status launch_in_user_namespace(const sdk::TaskConfig& task, const std::string& dir, sdk::ProcessSpec& spec) {
    if (!task.network_isolation || task.network_isolation->path.empty())
        return Error(Code::FailedPrecondition,
                     "isolation level restricted needs a network of mode bridge or none");
    spec.network_namespace = task.network_isolation->path;
    std::ranges::replace(spec.args, dir, userns_run_dir(dir));
    return {};
}

}  // namespace drover::drivers::oci
