// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/cdi_edits.h"

#include <limits.h>
#include <mntent.h>

#include <algorithm>
#include <set>

#include "base/files.h"
#include "drivers/bundle/task_bundle.h"
#include "drivers/common/mount_flags.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers::oci {
namespace {

constexpr uint32_t kHookTimeoutSeconds = 60;

Result<Device> cdi_device(const cdi::DeviceNode& node, const Bundle& bundle) {
    // In a user namespace, the runtime bind-mounts the host's node of the same path.
    if (bundle.id_map && node.path != node.host_path)
        return make_error(Code::FailedPrecondition, "CDI maps {} to {}, which needs userns_mode = \"host\"",
                          node.host_path, node.path);
    Device device;
    device.mode = 0666;
    const bool has_numbers = node.major.value_or(0) != 0;
    // The host's node takes precedence, because dynamic major numbers change between boots.
    if (auto on_host = device_node({node.path, node.host_path, ""})) {
        device = *on_host;
    } else if (node.type == "p" || (has_numbers && !node.type.empty())) {
        device.type = node.type == "u" ? 'c' : node.type[0];
        device.major = node.major.value_or(0);
        device.minor = node.minor.value_or(0);
    } else {
        return std::move(on_host).error().context("CDI");
    }
    device.path = node.path;
    device.access = node.permissions;
    device.mode = node.mode.value_or(device.mode) & 0777;
    device.uid = node.uid.value_or(bundle.uid);
    device.gid = node.gid.value_or(bundle.gid);
    return device;
}

// Returns true if the root has the host's linker cache, and the specification's libraries at their host
// paths.
bool has_host_libraries(const cdi::Edits& edits, const HostView& host) {
    const auto view = view_of(host);
    const auto shows_file = [&](const std::string& source, const std::string& destination) {
        const auto real = real_path(source);
        return real && host_path(destination, view) == *real;
    };
    auto libraries = edits.mounts;
    std::erase_if(libraries, [](const cdi::Mount& mount) {
        return mount.container_path.find(".so.") == std::string::npos;
    });
    return !libraries.empty() && shows_file("/etc/ld.so.cache", "/etc/ld.so.cache") &&
           std::ranges::all_of(libraries, [&](const cdi::Mount& mount) {
               return shows_file(mount.host_path, mount.container_path);
           });
}

Result<std::set<std::string>> host_mount_points() {
    FILE* table = ::setmntent("/proc/self/mounts", "re");
    if (!table) return Error::from_errno("/proc/self/mounts");
    std::set<std::string> points;
    mntent entry{};
    char line[4 * PATH_MAX];
    while (::getmntent_r(table, &entry, line, sizeof line)) points.insert(entry.mnt_dir);
    ::endmntent(table);
    return points;
}

}  // namespace

Status apply_cdi_edits(const cdi::Edits& edits, const HostView& host, Bundle& bundle) {
    edits.apply_env(bundle.env);
    bundle.groups.insert(bundle.groups.end(), edits.groups.begin(), edits.groups.end());
    for (const cdi::DeviceNode& node : edits.nodes) {
        DROVER_TRY(auto device, cdi_device(node, bundle));
        std::erase_if(bundle.devices, [&](const Device& old) { return old.path == node.path; });
        bundle.devices.push_back(std::move(device));
    }
    const bool host_libraries = !edits.mounts.empty() && has_host_libraries(edits, host);
    // In a user namespace the root cannot be edited, but the driver's installation on the host is enough.
    if (host_libraries && bundle.id_map) return {};
    for (const cdi::Mount& mount : edits.mounts)
        bundle.mounts.push_back({mount.host_path, mount.container_path, mount.options, mount.type});
    std::ranges::stable_sort(bundle.mounts.end() - std::ssize(edits.mounts), bundle.mounts.end(), {},
                             [](const BindMount& mount) { return path_depth(mount.destination); });
    for (cdi::Hook hook : edits.hooks) {
        // NVIDIA's hook would only rebuild the host's cache, and fails where that file cannot be replaced.
        if (std::ranges::count(hook.args, "update-ldcache") > 0 && host_libraries) continue;
        // runc passes the container's environment to a hook that has none. A job could then run code as
        // the host's root, through LD_PRELOAD.
        if (hook.env.empty()) hook.env = {std::string("PATH=") + kDefaultPath};
        if (hook.args.empty()) hook.args = {hook.path};
        if (!hook.timeout_s) hook.timeout_s = kHookTimeoutSeconds;
        bundle.hooks.push_back(std::move(hook));
    }
    return {};
}

Status add_setup_layers(const HostView& host, const std::string& dir, Bundle& bundle) {
    if (bundle.writable_root || bundle.id_map) return {};
    DROVER_CHECK(sdk::mount_memory_dir(dir));
    DROVER_TRY(const auto mount_points, host_mount_points());
    for (const HostView::Entry& entry : host.entries) {
        const auto is_parent = [&](const auto& other) {
            return entry.destination.starts_with(other.destination + "/");
        };
        if (!entry.is_directory || entry.writable || std::ranges::any_of(host.entries, is_parent)) continue;
        // A volume at the same path covers the directory, and must not become read-only.
        if (std::ranges::count(bundle.mounts, entry.destination, &BindMount::destination) != 1) continue;
        const auto bind = std::ranges::find(bundle.mounts, entry.destination, &BindMount::destination);
        // Unlike a bind mount, an overlay omits what is mounted below its source, such as /usr/local.
        std::vector<BindMount> nested;
        if (!host.is_task_writable(entry.source)) {
            DROVER_TRY(const auto source, real_path(entry.source));
            for (const auto& point : mount_points)
                if (point.starts_with(source + "/") && path_exists(point))  // trusted path: configured
                    nested.push_back({point, entry.destination + point.substr(source.size()), bind->options});
        }
        DROVER_TRY(const auto restrictions, mount_restrictions(entry.source));
        const bool noexec = !bind->holds_programs && std::ranges::count(restrictions.options, "noexec") > 0;
        bundle.mounts.insert(bundle.mounts.erase(bind), nested.begin(), nested.end());
        bundle.overlays.push_back({entry.source, join_path(dir, std::to_string(bundle.overlays.size())),
                                   entry.destination, noexec});
        bundle.readonly_paths.push_back(entry.destination);
    }
    return {};
}

}  // namespace drover::drivers::oci
