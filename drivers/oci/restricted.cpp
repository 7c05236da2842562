// SPDX-License-Identifier: Apache-2.0
#include "drivers/oci/restricted.h"

#include <algorithm>

#include "base/files.h"
#include "base/hash.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/seccomp.h"

namespace drover::drivers::oci {
namespace {

constexpr uint32_t kMappedIds = 65'536;
// Above the ranges of /etc/subuid and of systemd, and below 2^31.
constexpr uint32_t kFirstHostId = 0x7000'0000;
constexpr uint32_t kIdRanges = 4000;
constexpr size_t kOwnGroupsMax = 100;  // the kernel takes an ID map of one page
constexpr const char* kNoSetuidMarker = "/no-setuid";

// For files that only the agent and the driver can name.
Result<Directory::Entry> find_trusted(const std::string& path) {
    const size_t slash = path.rfind('/');
    DROVER_TRY(const auto parent, Directory::open(path.substr(0, slash + 1)));
    return parent.find(path.substr(slash + 1));
}

}  // namespace

IdMap id_map_of(const sdk::TaskConfig& task) {
    const std::string& job_namespace = task.namespace_name;
    const auto range = static_cast<uint32_t>(fnv64(job_namespace.data(), job_namespace.size()) % kIdRanges);
    IdMap ids{kFirstHostId + range * kMappedIds, kMappedIds};
    if (!task.account || task.account->uid == 0 || task.account->gid == 0) return ids;
    ids.own_uids = {task.account->uid};
    ids.own_gids = {task.account->gid};
    for (const auto& group : task.account->groups)
        if (group.gid != 0 && ids.own_gids.size() < kOwnGroupsMax) ids.own_gids.insert(group.gid);
    return ids;
}

bool must_deny_setuid(const sdk::TaskConfig& task) {
    return task.isolation == Isolation::Restricted &&
           !std::ranges::all_of(task.mounts, &sdk::Mount::read_only);
}

bool denies_setuid(const std::string& dir) {
    return path_exists(dir + kNoSetuidMarker);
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

Result<std::vector<std::string>> map_mounts(const IdMap& ids, const std::string& writable_dir,
                                            IdMapper& mapper, Bundle& bundle) {
    std::vector<std::string> unmapped;
    for (BindMount& mount : bundle.mounts) {
        if (!mount.type.empty()) continue;
        if (mount.source.starts_with(writable_dir + "/")) {
            DROVER_TRY(const auto created, find_trusted(mount.source));
            if (created.owner == Owner{}) DROVER_CHECK(created.set_owner({ids.first, ids.first}));
            continue;
        }
        // A mapped copy would not receive the host's later mounts.
        if (!ids.own_uids.empty() && std::ranges::count(mount.options, "rslave") > 0) continue;
        // On NFS, and on tmpfs before Linux 6.3, the container gets the permissions of "others".
        auto mapped = mapper.map(mount.source);
        if (!mapped && mapped.error().code() != Code::Unimplemented) return std::move(mapped).error();
        if (mapped)
            mount.source = std::move(*mapped);
        else
            unmapped.push_back(mount.destination);
    }
    return unmapped;
}

Status write_userns_config(const sdk::TaskConfig& task, const IdMap& ids, const std::string& dir,
                           Bundle& bundle) {
    const bool has_own_ids = ids.own_uids.contains(bundle.uid);
    if (has_own_ids)
        std::erase_if(bundle.groups, [&](gid_t id) { return id >= ids.count && !ids.own_gids.contains(id); });
    const uint32_t shift = has_own_ids ? 0 : ids.first;
    auto used = bundle.groups;
    used.insert(used.end(), {bundle.uid, bundle.gid});
    if (const auto highest = std::ranges::max(used); highest >= ids.count && !has_own_ids)
        return make_error(Code::InvalidArgument,
                          "user: expected IDs below {} at isolation level restricted, found {}", ids.count,
                          highest);
    if (must_deny_setuid(task)) {
        bundle.seccomp = without_setuid_files(bundle.seccomp);
        for (auto* set : {&bundle.capabilities, &bundle.held_capabilities}) std::erase(*set, "CAP_SETFCAP");
        DROVER_CHECK(write_file(dir + kNoSetuidMarker, ""));
    }
    // A user namespace cannot join or configure the allocation's network. The runtime starts in it instead.
    bundle.network.reset();
    bundle.sysctls.clear();
    for (const auto& output : {task.stdout_path, task.stderr_path})  // images reopen /dev/stdout
        if (const auto fifo = find_trusted(output); fifo && S_ISFIFO(fifo->mode))
            DROVER_CHECK(fifo->set_owner({shift + bundle.uid, shift + bundle.gid}));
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
