// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/task_bundle.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "drivers/bundle/capabilities.h"
#include "drivers/bundle/seccomp.h"
#include "drivers/common/alloc_files.h"
#include "drivers/common/command_path.h"
#include "drivers/common/isolation.h"
#include "drivers/common/limits.h"
#include "drivers/common/users.h"
#include "drover/process_driver.h"

namespace drover::drivers::oci {
namespace {

constexpr uint32_t kNobody = 65'534;  // by number: not every image or machine has the name
// Less than any program is content with.
constexpr int64_t kMemoryMbMin = 6;
constexpr char kSssdNssSocket[] = "/var/lib/sss/pipes/nss";

// A task that sees the machine's processes can become the user of any of them, and has its files then: the operator's
// decision.
Result<bool> is_private(const std::string& mode, const std::string& fallback, const std::vector<std::string>& allowed,
                        std::string_view name) {
    const std::string& chosen = mode.empty() ? fallback : mode;
    if (chosen == "private") return true;
    if (chosen != "host")
        return make_error(Code::InvalidArgument, "{}_mode: expected \"private\" or \"host\", found \"{}\"", name,
                          chosen);
    if (chosen == fallback || matches_any(allowed, chosen)) return false;
    return make_error(Code::PermissionDenied,
                      "{0}_mode: the agent's plugin config does not allow \"host\" (default_{0}_mode = \"host\", or "
                      "{0} in allowed_modes)",
                      name);
}

Result<std::vector<std::string>> propagation(const std::string& mode) {
    if (mode.empty() || mode == "private") return std::vector<std::string>{"rprivate"};
    if (mode == "host-to-task") return std::vector<std::string>{"rslave"};
    if (mode == "bidirectional") return std::vector<std::string>{"rshared"};
    return make_error(Code::InvalidArgument,
                      "propagation_mode: expected private, host-to-task or bidirectional, found \"{}\"", mode);
}

BindMount program_mount(std::string source, std::string destination, std::vector<std::string> options) {
    return {std::move(source), std::move(destination), std::move(options), "", true};
}

// What the root is made of: read-only, or with a layer above each directory that takes what the task writes.
void add_root(const HostView& host, const IsolationTaskConfig& config, const std::string& layers,
              Bundle& bundle) {
    const bool writable = config.readonly_rootfs == false;
    bundle.writable_root = writable;
    for (const HostView::Entry& entry : host.entries) {
        if (entry.writable)
            bundle.mounts.push_back({entry.source, entry.destination, {"nosuid", "nodev", "rprivate"}});
        else if (writable && entry.is_directory)
            bundle.overlays.push_back(
                {entry.source, join_path(layers, std::to_string(bundle.overlays.size())), entry.destination});
        else
            // Private: what the machine mounts below it later would come as it is, writable.
            bundle.mounts.push_back({entry.source, entry.destination, {"ro", "nosuid", "nodev", "rprivate"}});
    }
    for (BindMount& mount : bundle.mounts)
        mount.holds_programs = !config.image_dir.empty() || host.is_task_writable(mount.source);
}

// The task's own directories, then what the agent adds (volumes, devices' files).
Status add_mounts(const sdk::TaskConfig& task, std::vector<BindMount>& mounts) {
    mounts.push_back(program_mount(task.shared_alloc_dir(), "/alloc", {"nosuid", "nodev", "rprivate"}));
    for (const char* name : {"local", "tmp"})
        mounts.push_back(program_mount(join_path(task.task_dir(), name), std::string("/") + name,
                                       {"nosuid", "nodev", "rprivate"}));
    // In memory, and mounted with the same options: in a user namespace nobody may take one away.
    mounts.push_back(
        {join_path(task.task_dir(), "secrets"), "/secrets", {"nosuid", "nodev", "noexec", "rprivate"}});
    const auto first = static_cast<ptrdiff_t>(mounts.size());
    for (const sdk::Mount& mount : task.mounts) {
        if (mount.task_path.empty() || mount.task_path[0] != '/')
            return make_error(Code::InvalidArgument, "mount: \"{}\" is not an absolute path",
                              mount.task_path);
        if (!path_exists(mount.host_path))  // trusted path: from the agent
            return make_error(Code::NotFound, "mount {}: \"{}\" does not exist", mount.task_path, mount.host_path);
        DROVER_TRY(auto options, propagation(mount.propagation_mode));
        if (mount.read_only) options.push_back("ro");
        mounts.push_back({mount.host_path, mount.task_path, std::move(options)});
    }
    std::stable_sort(mounts.begin() + first, mounts.end(), [](const BindMount& a, const BindMount& b) {
        return path_depth(a.destination) < path_depth(b.destination);
    });
    return {};
}

// What has no say about what the task sees, only about what it may do.
Status add_confinement(const IsolationTaskConfig& config, const IsolationPluginConfig& plugin, Bundle& bundle) {
    DROVER_TRY(auto limits, parse_ulimits(config.ulimit));
    for (const sdk::ProcessRlimit& limit : limits)
        bundle.rlimits.push_back({rlimit_name(limit.resource), limit.soft, limit.hard});
    bundle.no_new_privileges = plugin.no_new_privileges;
    if (plugin.seccomp_profile.empty() || plugin.seccomp_profile == "default") {
        bundle.seccomp = default_seccomp_profile(bundle.capabilities);
    } else if (plugin.seccomp_profile != "unconfined") {
        DROVER_TRY(bundle.seccomp, load_seccomp_profile(plugin.seccomp_profile));
    }
    if (!config.userns_mode.empty() && config.userns_mode != "host")
        return make_error(Code::InvalidArgument,
                          "userns_mode: expected \"host\" or an empty string, found \"{}\"",
                          config.userns_mode);
    if (config.userns_mode == "host") return {};
    DROVER_TRY(bundle.id_map, parse_id_map(plugin.userns_host_ids));
    if (!bundle.id_map) return {};
    // The runtime mounts overlays as the user namespace's root, which can neither walk to the layers nor take over
    // files of owners that it has no number for.
    if (bundle.writable_root)
        return make_error(Code::InvalidArgument,
                          "readonly_rootfs = false needs userns_mode = \"host\": tasks have user namespaces");
    if (!bundle.private_pid || !bundle.private_ipc)
        return make_error(Code::InvalidArgument,
                          "pid_mode and ipc_mode \"host\" need userns_mode = \"host\": tasks have user namespaces");
    for (uint64_t id : {bundle.uid, bundle.gid})
        if (id >= bundle.id_map->count)
            return make_error(Code::InvalidArgument,
                              "user: ID {} is outside the task's user namespace, which maps {} IDs", id,
                              bundle.id_map->count);
    return {};
}

// ROCm and the libraries of AWS's adapters are installed outside the default paths.
std::map<std::string, std::string> default_paths_for(const sdk::TaskConfig& task) {
    auto paths = default_host_paths();
    for (const auto& node : task.devices) {
        const char* dir = node.task_path == "/dev/kfd"                     ? "/opt/rocm"
                          : node.task_path.starts_with("/dev/infiniband/") ? "/opt/amazon"
                                                                           : nullptr;
        if (!dir) continue;
        if (const auto real = real_path(dir)) paths.insert({{dir, dir}, {*real, *real}});
    }
    return paths;
}

// Lets a person whom an operator has mapped look up teammates. Only SSSD's NSS socket is suitable: its
// directory also has the one for PAM, nscd would override the task's own /etc/hosts and resolv.conf, and
// systemd's userdb directory includes machined's socket.
bool may_reach_sssd(const sdk::TaskConfig& task, const IsolationTaskConfig& config,
                    const IsolationPluginConfig& plugin) {
    if (task.isolation == Isolation::Restricted) return false;
    if (!task.account || !task.account->mapped || task.account->uid == 0) return false;
    // The mount point puts a /var into the root. A task with a writable root could no longer create its own,
    // and in a user namespace no volume could be mounted below it.
    return config.readonly_rootfs == true && plugin.userns_host_ids.empty();
}

}  // namespace

Result<Device> device_node(const sdk::DeviceNode& node) {
    struct stat info {};
    // trusted path: from the agent
    if (::stat(node.host_path.c_str(), &info) != 0) return Error::from_errno("device " + node.host_path);
    if (!S_ISCHR(info.st_mode) && !S_ISBLK(info.st_mode))
        return make_error(Code::InvalidArgument, "device {}: is not a device node", node.host_path);
    return Device{.path = node.task_path,
                  .type = S_ISBLK(info.st_mode) ? 'b' : 'c',
                  .major = major(info.st_rdev),
                  .minor = minor(info.st_rdev),
                  .mode = info.st_mode & 0777,
                  .uid = info.st_uid,
                  .gid = info.st_gid,
                  .access = node.cgroup_permissions.empty() ? "rwm" : node.cgroup_permissions};
}

void open_given_devices(const sdk::TaskConfig& task, Bundle& bundle) {
    for (Device& device : bundle.devices) {
        if (device.mode == 0666 || device.type == 'p' ||
            std::ranges::count(task.devices, device.path, &sdk::DeviceNode::task_path) == 0)
            continue;
        device.mode = 0666;
        device.is_mounted = bundle.id_map.has_value();  // the runtime would mount the host's node
    }
}

Result<HostView> task_root(const sdk::TaskConfig& task, const IsolationTaskConfig& config,
                           const IsolationPluginConfig& plugin) {
    if (config.image_dir.empty()) {
        if (!plugin.chroot_env.empty()) return host_view(plugin.chroot_env);
        auto paths = default_paths_for(task);
        if (may_reach_sssd(task, config, plugin)) paths.emplace(kSssdNssSocket, kSssdNssSocket);
        return host_view(paths);
    }
    const std::string wanted =
        config.image_dir[0] == '/' ? config.image_dir : join_path(task.task_dir(), config.image_dir);
    auto path = real_path(wanted);
    if (!path) return std::move(path).error().context("image_dir");
    if (auto alloc = real_path(task.alloc_dir);
        alloc && starts_with(*path + "/", join_path(*alloc, task.name + "/local/"))) {
        DROVER_TRY(HostView view, image_view(*path));
        view.task_writable_dir = *path;
        return view;
    }
    for (const std::string& base : plugin.image_paths)
        if (auto real = real_path(base); real && starts_with(*path + "/", *real + "/")) return image_view(*path);
    return make_error(Code::PermissionDenied,
                      "image_dir: \"{}\" is neither in the task's local directory nor under the image_paths "
                      "of the agent's plugin config",
                      *path);
}

Result<std::optional<IdMap>> parse_id_map(const std::string& text) {
    if (text.empty()) return std::optional<IdMap>();
    DROVER_TRY(IdRanges ids, IdRanges::parse(text, "userns_host_ids"));
    if (ids.ranges().size() != 1 || ids.ranges()[0].first == 0)
        return make_error(Code::InvalidArgument, "userns_host_ids: expected one range above 0, found \"{}\"", text);
    const auto [first, last] = ids.ranges()[0];
    return std::optional<IdMap>(IdMap{static_cast<uint32_t>(first), static_cast<uint32_t>(last - first + 1)});
}

Result<Bundle> task_bundle(const sdk::TaskConfig& task, const IsolationTaskConfig& config,
                           const IsolationPluginConfig& plugin, const HostView& host, const std::string& dir) {
    Bundle bundle;
    bundle.root = dir + "/root";
    const AllowedModes allowed = plugin.allowed_modes.value_or(AllowedModes());
    DROVER_TRY(bundle.private_pid, is_private(config.pid_mode, plugin.default_pid_mode, allowed.pid, "pid"));
    DROVER_TRY(bundle.private_ipc, is_private(config.ipc_mode, plugin.default_ipc_mode, allowed.ipc, "ipc"));
    DROVER_TRY(bundle.capabilities, task_capabilities(plugin.allow_caps, config.cap_add, config.cap_drop));
    sdk::ProcessUser user{.uid = kNobody, .gid = kNobody, .groups = {}};
    if (!task.user.empty()) {
        DROVER_TRY(user, task_user(task));
        DROVER_TRY(DeniedIds denied, DeniedIds::parse(plugin.denied_host_uids, plugin.denied_host_gids));
        DROVER_CHECK(denied.check(task.user, user));
    }
    bundle.uid = user.uid;
    bundle.gid = user.gid;
    bundle.groups = user.groups;
    bundle.held_capabilities = bundle.capabilities;
    if (bundle.uid != 0) {
        DROVER_TRY(bundle.held_capabilities, non_root_capabilities(bundle.capabilities, config.cap_add));
    }
    add_root(host, config, dir + "/layers", bundle);
    DROVER_CHECK(check_task_dirs(task));
    DROVER_CHECK(add_mounts(task, bundle.mounts));
    // Not a bind mount, whose source another task could replace with a link to a host directory.
    bundle.readonly_paths = {"/alloc/logs"};
    for (const sdk::DeviceNode& node : task.devices) {
        DROVER_TRY(auto device, device_node(node));
        device.uid = bundle.uid;
        bundle.devices.push_back(std::move(device));
    }
    // Apptainer mounts its images with FUSE.
    if (task.user_namespaces &&
        std::ranges::count(task.devices, "/dev/fuse", &sdk::DeviceNode::task_path) == 0)
        if (auto fuse = device_node({"/dev/fuse", "/dev/fuse", "rw"})) {
            fuse->uid = bundle.uid;
            bundle.devices.push_back(std::move(*fuse));
        }
    if (!config.work_dir.empty()) bundle.work_dir = config.work_dir;
    if (bundle.work_dir[0] != '/')
        return make_error(Code::InvalidArgument, "work_dir: must be an absolute path, found \"{}\"", bundle.work_dir);
    for (const auto& [key, value] : task.env) bundle.env.push_back(key + "=" + value);
    if (!task.env.contains("PATH")) bundle.env.push_back(std::string("PATH=") + kDefaultPath);

    DROVER_CHECK(add_confinement(config, plugin, bundle));
    if (task.user_namespaces && (plugin.seccomp_profile.empty() || plugin.seccomp_profile == "default"))
        bundle.seccomp = with_user_namespaces(bundle.seccomp);
    bundle.shm_bytes = shared_memory_bytes(task.resources);
    if (gets_unlimited_memlock(task) &&
        std::ranges::count(bundle.rlimits, "RLIMIT_MEMLOCK", &Rlimit::type) == 0)
        bundle.rlimits.push_back({"RLIMIT_MEMLOCK", RLIM_INFINITY, RLIM_INFINITY});
    const auto& network = task.network_isolation;
    if (network && network->mode == sdk::NetworkMode::Group && network->hosts)
        bundle.hostname = network->hosts->hostname;
    return bundle;
}

std::vector<ViewEntry> view_of(const Bundle& bundle, const HostView& host) {
    std::vector<ViewEntry> view;
    // Later mounts cover earlier ones.
    for (auto it = bundle.mounts.rbegin(); it != bundle.mounts.rend(); ++it)
        if (it->type.empty()) view.push_back({it->destination, it->source});
    for (auto it = bundle.overlays.rbegin(); it != bundle.overlays.rend(); ++it)
        view.push_back({it->destination, it->lower});
    for (const HostView::Symlink& link : host.symlinks)
        view.push_back({.task_path = link.destination, .host_path = link.source, .link_target = link.target});
    for (ViewEntry& entry : view) entry.untrusted_parents = host.is_task_writable(entry.host_path);
    return view;
}

std::vector<ViewEntry> view_of(const HostView& host) {
    Bundle bundle;
    add_root(host, {}, "", bundle);
    return view_of(bundle, host);
}

Result<cgroup::Limits> task_limits(const sdk::TaskConfig& task, const IsolationTaskConfig& config,
                                   const IsolationPluginConfig& plugin, int64_t cores) {
    cgroup::Limits limits = resource_limits(task.resources);
    if (limits.memory_limit_bytes && *limits.memory_limit_bytes < kMemoryMbMin << 20)
        return make_error(Code::InvalidArgument, "memory: {} MB is less than the {} MB that a container needs",
                          *limits.memory_limit_bytes >> 20, kMemoryMbMin);
    if (config.cpu_hard_limit) DROVER_CHECK(add_cpu_quota(task.resources, cores, config.cpu_cfs_period, &limits));
    DROVER_TRY(limits.pids_max, pids_limit(config.pids_limit, plugin.pids_limit));
    // The operator's default must not keep tasks from running where the kernel cannot count.
    const std::vector<std::string> controllers = cgroup::mounted().controllers();
    if (config.pids_limit == 0 && !std::binary_search(controllers.begin(), controllers.end(), "pids"))
        limits.pids_max.reset();
    if (config.io_weight && (*config.io_weight < 1 || *config.io_weight > 10'000))
        return make_error(Code::InvalidArgument, "io_weight: expected 1 to 10000, found {}", *config.io_weight);
    limits.io_weight = config.io_weight;
    return limits;
}

}  // namespace drover::drivers::oci
