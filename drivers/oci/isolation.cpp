// SPDX-License-Identifier: Apache-2.0
// Sets what a container may do, with the Docker daemon's defaults.
#include <limits.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>

#include "base/files.h"
#include "base/hash.h"
#include "drivers/bundle/apparmor.h"
#include "drivers/bundle/seccomp.h"
#include "drivers/bundle/task_bundle.h"
#include "drivers/common/limits.h"
#include "drivers/oci/container_request.h"

namespace drover::drivers::oci {
namespace {

constexpr rlim_t kOpenFilesMax = 1 << 20;  // some programs allocate memory for every possible descriptor

Status check_mode(std::string_view key, const std::string& mode) {
    if (mode.empty() || mode == "host" || mode == "private") return {};
    return invalid(fmt::format("{}: expected \"host\" or \"private\", found {:?}", key, mode));
}

std::string container_hostname(const ContainerRequest& request) {
    const auto& group = request.task.network_isolation;
    const bool joins = request.joins_group_network();
    if (joins && group->hosts && !group->hosts->hostname.empty()) return group->hosts->hostname;
    if (!joins && !request.config.hostname.empty()) return request.config.hostname;
    if (request.config.network_mode == "host") return node_hostname();
    // Twelve hexadecimal digits, like a Docker container's ID.
    const std::string& id = joins ? request.task.alloc_id : request.task.id;
    return fmt::format("{:016x}", fnv64(id.data(), id.size())).substr(4);
}

Status set_namespaces(const ContainerRequest& request, Bundle& bundle) {
    const DockerTaskConfig& config = request.config;
    DROVER_CHECK(check_mode("cgroupns", config.cgroupns));
    DROVER_CHECK(check_mode("uts_mode", config.uts_mode));
    if (!config.userns_mode.empty() && config.userns_mode != "host")
        return invalid(fmt::format("userns_mode: expected \"host\", found {:?}", config.userns_mode));
    if (config.uts_mode == "host" && !config.hostname.empty())
        return invalid("hostname: cannot be set with uts_mode = \"host\"");
    bundle.private_pid = config.pid_mode != "host";
    bundle.private_ipc = config.ipc_mode != "host";
    bundle.private_cgroups = config.cgroupns.empty() ? cgroup::mounted().version == cgroup::Version::V2
                                                     : config.cgroupns == "private";
    if (config.uts_mode != "host") bundle.hostname = container_hostname(request);
    // The size is passed on in KiB, and 0 would mean no limit.
    if (request.spec.shm_bytes > 0) bundle.shm_bytes = std::max<int64_t>(1024, request.spec.shm_bytes);
    bundle.sysctls = config.sysctl;  // the runtime refuses those that would affect the host
    return {};
}

Status set_rlimits(const ContainerRequest& request, Bundle& bundle) {
    StringMap ulimits;
    if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0)
        ulimits["nofile"] = std::to_string(std::min(files.rlim_max, kOpenFilesMax));
    for (const auto& [name, soft, hard] : request.spec.ulimits)
        ulimits[name] = fmt::format("{}:{}", soft, hard);
    DROVER_TRY(const auto limits, parse_ulimits(ulimits));
    for (const auto& limit : limits)
        bundle.rlimits.push_back({rlimit_name(limit.resource), limit.soft, limit.hard});
    return {};
}

// Adds a device, or all devices below a directory.
Status add_device_tree(const sdk::DeviceNode& node, Bundle& bundle) {
    const auto dir = Directory::open(node.host_path + "/");
    if (!dir) {
        DROVER_TRY(auto device, device_node(node));
        std::erase_if(bundle.devices, [&](const Device& old) { return old.path == device.path; });
        bundle.devices.push_back(std::move(device));
        return {};
    }
    DROVER_TRY(const auto names, dir->list());
    for (const std::string& name : names) {
        const auto file = dir->find(name);
        if (!file || name == "console" || name == "ptmx") continue;  // each container has its own
        if (!S_ISCHR(file->mode) && !S_ISBLK(file->mode) && (!S_ISDIR(file->mode) || file->is_mount))
            continue;
        Status added = add_device_tree(
            {join_path(node.task_path, name), join_path(node.host_path, name), node.cgroup_permissions},
            bundle);
        if (!added && added.error().code() != Code::NotFound) return added;
    }
    return {};
}

Status set_devices(const ContainerRequest& request, Bundle& bundle) {
    if (bundle.privileged) DROVER_CHECK(add_device_tree({"/dev", "/dev", "rwm"}, bundle));
    for (const auto& device : request.spec.devices)
        DROVER_CHECK(
            add_device_tree({device.container_path, device.host_path, device.cgroup_permissions}, bundle)
                .context("devices"));
    return {};
}

}  // namespace

std::string node_hostname() {
    char name[HOST_NAME_MAX + 1] = {};
    return ::gethostname(name, HOST_NAME_MAX) == 0 ? name : "localhost";
}

Status set_isolation(const ContainerRequest& request, Bundle& bundle) {
    bundle.privileged = request.config.privileged;
    bundle.writable_root = !request.config.readonly_rootfs;
    bundle.capabilities = bundle.privileged ? available_capabilities() : request.spec.capabilities;
    bundle.ambient_capabilities = false;
    if (!bundle.privileged) {
        bundle.seccomp = default_seccomp_profile(bundle.capabilities);
        bundle.apparmor_profile = kAppArmorProfile;               // dropped later if the host cannot apply it
        bundle.masked_paths = {"/sys/devices/virtual/powercap"};  // a side channel that root can read
    }
    for (const std::string& option : request.config.security_opt) {
        if (option.starts_with("no-new-privileges")) bundle.no_new_privileges = true;
        if (matches_any({"seccomp[=:]unconfined"}, option)) bundle.seccomp.clear();
        if (matches_any({"apparmor[=:]unconfined"}, option)) bundle.apparmor_profile.clear();
    }
    DROVER_CHECK(set_namespaces(request, bundle));
    DROVER_CHECK(set_rlimits(request, bundle));
    return set_devices(request, bundle);
}

}  // namespace drover::drivers::oci
