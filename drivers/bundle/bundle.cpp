// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/bundle.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "base/directory.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"

namespace drover::drivers::oci {
namespace {

using nlohmann::json;

// Each task's own, whatever an image has there.
constexpr const char* kOwnPaths[] = {"proc", "dev", "sys", "tmp", "alloc", "local", "secrets"};

json mount(std::string destination, std::string type, std::string source, std::vector<std::string> options) {
    return {{"destination", std::move(destination)},
            {"type", std::move(type)},
            {"source", std::move(source)},
            {"options", std::move(options)}};
}

// A bind mount with what is mounted below its source. "ro" alone is about the top one: what lies below would
// stay writable, but for "rro" and its like. Kernels before 5.12 have no call for those. A file has no
// submounts, and crun 1.8 refuses those options for it.
json bind_mount(std::string destination, std::string source, const std::vector<std::string>& options,
                const std::vector<std::string>& source_options = {}, bool is_file = false) {
    static const bool recursive = ::syscall(SYS_mount_setattr, -1, nullptr, 0, nullptr, 0) != 0 && errno != ENOSYS;
    std::vector<std::string> all = {"rbind"};
    for (const std::string& option : options) {
        all.push_back(option);
        if (recursive && !is_file &&
            (option == "ro" || option == "nosuid" || option == "nodev" || option == "noexec"))
            all.push_back("r" + option);
    }
    for (const std::string& option : source_options)
        if (std::ranges::count(all, option) == 0) all.push_back(option);
    return mount(std::move(destination), "bind", std::move(source), std::move(all));
}

// As the kernel takes a path among an overlay's options, where "," and ":" divide them.
std::string overlay_path(const std::string& path) {
    std::string out;
    for (char c : path) {
        if (c == ',' || c == ':' || c == '\\') out += '\\';
        out += c;
    }
    return out;
}

json all_mounts(const Bundle& bundle) {
    json out = json::array();
    out.push_back(mount("/proc", "proc", "proc", {"nosuid", "noexec", "nodev"}));
    out.push_back(mount("/dev", "tmpfs", "tmpfs", {"nosuid", "strictatime", "mode=755", "size=65536k"}));
    out.push_back(mount("/dev/pts", "devpts", "devpts",
                        {"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"}));
    // The machine's shared memory goes with its ipc namespace. Message queues are the namespace's wherever they are
    // mounted, and not every machine has them mounted.
    if (bundle.private_ipc)
        out.push_back(mount(
            "/dev/shm", "tmpfs", "shm",
            {"nosuid", "noexec", "nodev", "mode=1777", fmt::format("size={}k", bundle.shm_bytes >> 10)}));
    else
        out.push_back(bind_mount("/dev/shm", "/dev/shm", {"nosuid", "noexec", "nodev"}));
    out.push_back(mount("/dev/mqueue", "mqueue", "mqueue", {"nosuid", "noexec", "nodev"}));
    if (bundle.id_map)  // a sysfs belongs to the network namespace's owner
        out.push_back(bind_mount("/sys", "/sys", {"nosuid", "noexec", "nodev", "ro"}));
    else
        out.push_back(
            mount("/sys", "sysfs", "sysfs", {"nosuid", "noexec", "nodev", bundle.privileged ? "rw" : "ro"}));
    for (const Overlay& overlay : bundle.overlays) {
        out.push_back(mount(overlay.destination, "overlay", "overlay",
                            {"nosuid", "nodev", "lowerdir=" + overlay_path(overlay.lower),
                             "upperdir=" + overlay_path(overlay.layer + "/upper"),
                             "workdir=" + overlay_path(overlay.layer + "/work")}));
        if (overlay.noexec) out.back()["options"].push_back("noexec");
    }
    for (const BindMount& bind : bundle.mounts)
        out.push_back(bind.type.empty() ? bind_mount(bind.destination, bind.source, bind.options,
                                                     bind.source_options, bind.is_file)
                                        : mount(bind.destination, bind.type, bind.source, bind.options));
    return out;
}

json namespaces(const Bundle& bundle) {
    json out = json::array({{{"type", "mount"}}});
    if (bundle.private_pid) out.push_back({{"type", "pid"}});
    if (bundle.private_ipc) out.push_back({{"type", "ipc"}});
    if (bundle.id_map) out.push_back({{"type", "user"}});
    if (!bundle.hostname.empty()) out.push_back({{"type", "uts"}});
    if (bundle.private_cgroups) out.push_back({{"type", "cgroup"}});
    if (bundle.network) out.push_back({{"type", "network"}});
    if (bundle.network && !bundle.network->empty()) out.back()["path"] = *bundle.network;
    return out;
}

json resources(const cgroup::Limits& limits, json device_rules) {
    json out = {{"devices", std::move(device_rules)}};
    if (limits.memory_limit_bytes) out["memory"]["limit"] = *limits.memory_limit_bytes;
    if (limits.memory_soft_bytes) out["memory"]["reservation"] = *limits.memory_soft_bytes;
    if (limits.cpu_shares) out["cpu"]["shares"] = *limits.cpu_shares;
    if (limits.cpu_quota_us) out["cpu"]["quota"] = *limits.cpu_quota_us;
    if (limits.cpu_period_us) out["cpu"]["period"] = *limits.cpu_period_us;
    if (limits.pids_max) out["pids"]["limit"] = *limits.pids_max;
    return out;
}

json linux_part(const Bundle& bundle) {
    json devices = json::array();
    json rules = json::array({{{"allow", bundle.privileged}, {"access", "rwm"}}});
    for (const Device& device : bundle.devices) {
        if (!device.is_mounted)
            devices.push_back({{"path", device.path},
                               {"type", std::string(1, device.type)},
                               {"major", device.major},
                               {"minor", device.minor},
                               {"fileMode", device.mode},
                               {"uid", device.uid},
                               {"gid", device.gid}});
        if (bundle.privileged || device.type == 'p' || device.access.empty()) continue;
        rules.push_back({{"allow", true},
                         {"type", std::string(1, device.type)},
                         {"major", device.major},
                         {"minor", device.minor},
                         {"access", device.access}});
    }
    json out = {
        {"namespaces", namespaces(bundle)},
        {"devices", std::move(devices)},
        {"resources", resources(bundle.visible_limits, std::move(rules))},
        {"rootfsPropagation", bundle.root_propagation},
        {"maskedPaths",
         {"/proc/acpi", "/proc/asound", "/proc/kcore", "/proc/keys", "/proc/latency_stats",
          "/proc/timer_list", "/proc/timer_stats", "/proc/sched_debug", "/proc/scsi", "/sys/firmware"}},
        {"readonlyPaths", {"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}}};
    if (bundle.privileged) out["maskedPaths"] = out["readonlyPaths"] = json::array();
    if (!bundle.sysctls.empty()) out["sysctl"] = bundle.sysctls;
    for (const std::string& path : bundle.masked_paths) out["maskedPaths"].push_back(path);
    for (const std::string& path : bundle.readonly_paths) out["readonlyPaths"].push_back(path);
    if (!bundle.cgroup.empty()) out["cgroupsPath"] = "/" + bundle.cgroup;
    if (!bundle.seccomp.empty()) out["seccomp"] = try_parse_json(bundle.seccomp);
    if (const auto& ids = bundle.id_map) {
        for (const auto& [key, own] :
             {std::pair("uidMappings", ids->own_uids), {"gidMappings", ids->own_gids}})
            for (const auto& range : ids->ranges(own))
                out[key].push_back(
                    {{"containerID", range.inside}, {"hostID", range.outside}, {"size", range.count}});
    }
    return out;
}

std::optional<std::string> link_target(const std::string& path) {
    std::string target(PATH_MAX, '\0');
    ssize_t size = ::readlink(path.c_str(), target.data(), target.size());  // trusted path: configured
    if (size <= 0) return std::nullopt;
    target.resize(static_cast<size_t>(size));
    return target;
}

// Whether the task finds this path of the machine at the same place: below a directory that is no symlink.
bool shows(const std::map<std::string, std::string>& wanted, const std::string& path) {
    for (const auto& [source, destination] : wanted)
        if (source == destination && (path == source || starts_with(path, source + "/")) && !link_target(source))
            return true;
    return false;
}

}  // namespace

std::vector<IdMap::Range> IdMap::ranges(const std::set<uint32_t>& own) const {
    std::vector<Range> out;
    uint32_t next = 0;
    const auto shift_until = [&](uint32_t end) {
        if (next < end) out.push_back({next, first + next, end - next});
    };
    for (const uint32_t id : own) {
        shift_until(std::min(id, count));
        out.push_back({id, id, 1});
        next = id + 1;
    }
    shift_until(count);
    return out;
}

size_t path_depth(const std::string& path) {
    size_t depth = 0;
    for (const auto& part : std::filesystem::path(path).lexically_normal())  // trusted path: no file access
        if (!part.empty() && part != "/") ++depth;
    return depth;
}

std::string config_json(const Bundle& bundle) {
    json capabilities;
    capabilities["bounding"] = bundle.capabilities;
    capabilities["effective"] = capabilities["permitted"] = bundle.held_capabilities;
    if (bundle.ambient_capabilities)
        capabilities["inheritable"] = capabilities["ambient"] = bundle.held_capabilities;
    json rlimits = json::array();
    for (const Rlimit& limit : bundle.rlimits)
        rlimits.push_back({{"type", limit.type}, {"soft", limit.soft}, {"hard", limit.hard}});
    json config = {{"ociVersion", "1.0.2"},
                   {"process",
                    {{"terminal", false},
                     {"user", {{"uid", bundle.uid}, {"gid", bundle.gid}, {"additionalGids", bundle.groups}}},
                     {"args", bundle.args},
                     {"env", bundle.env},
                     {"cwd", bundle.work_dir},
                     {"capabilities", std::move(capabilities)},
                     {"rlimits", std::move(rlimits)},
                     {"noNewPrivileges", bundle.no_new_privileges}}},
                   {"root", {{"path", bundle.root}, {"readonly", !bundle.writable_root}}},
                   {"mounts", all_mounts(bundle)},
                   {"linux", linux_part(bundle)}};
    if (!bundle.hostname.empty()) config["hostname"] = bundle.hostname;
    if (!bundle.apparmor_profile.empty()) config["process"]["apparmorProfile"] = bundle.apparmor_profile;
    for (const cdi::Hook& hook : bundle.hooks) {
        json entry = {{"path", hook.path}, {"args", hook.args}, {"env", hook.env}};
        if (hook.timeout_s) entry["timeout"] = *hook.timeout_s;
        config["hooks"][hook.stage].push_back(std::move(entry));
    }
    // Arguments and environment may hold any bytes; JSON may not.
    return dump_json(config, {.indent = 2}) + "\n";
}

const std::map<std::string, std::string>& default_host_paths() {
    static const std::map<std::string, std::string> paths = [] {
        std::map<std::string, std::string> out;
        for (const char* path : {"/bin", "/etc", "/lib", "/lib32", "/lib64", "/libx32", "/sbin", "/usr",
                                 "/run/resolvconf", "/run/systemd/resolve"})
            out.emplace(path, path);
        return out;
    }();
    return paths;
}

HostView host_view(const std::map<std::string, std::string>& wanted) {
    HostView view;
    for (const auto& [source, destination] : wanted) {
        char real[PATH_MAX];
        struct stat info {};
        // trusted path: configured
        if (!::realpath(source.c_str(), real) || ::stat(real, &info) != 0) continue;
        if (auto target = link_target(source); target && source == destination && shows(wanted, real))
            view.symlinks.push_back({source, destination, *target});
        else
            view.entries.push_back({target ? real : source, destination, S_ISDIR(info.st_mode)});
    }
    std::stable_sort(view.entries.begin(), view.entries.end(), [](const auto& a, const auto& b) {
        return path_depth(a.destination) < path_depth(b.destination);
    });
    return view;
}

bool is_standard_directory(std::string_view name) {
    return std::find(std::begin(kOwnPaths), std::end(kOwnPaths), name) != std::end(kOwnPaths);
}

Result<HostView> image_view(const std::string& dir) {
    DROVER_TRY(const auto host, Directory::open("/"));
    DROVER_TRY(const auto image, host.subdir(dir));
    DROVER_TRY(auto names, image.list());
    HostView view;
    for (const std::string& name : names) {
        if (is_standard_directory(name)) continue;
        DROVER_TRY(const auto file, image.find(name));
        // A symlink is the image's, not to be followed on this machine.
        if (auto target = file.link_target())
            view.symlinks.push_back({file.path, "/" + name, *target});
        else
            view.entries.push_back({file.path, "/" + name, S_ISDIR(file.mode)});
    }
    return view;
}

Status make_mount_point(const Directory& root, const std::string& path, bool is_directory) {
    if (root.exists(path)) return {};
    DROVER_CHECK(root.ensure_dir(is_directory ? path : path.substr(0, path.rfind('/')), {.mode = 0755},
                                 Links::Inside));
    if (is_directory) return {};
    if (auto made = root.create(path, {.mode = 0644}); !made && !root.exists(path)) return made.error();
    return {};
}

Status make_root(const std::string& root, const HostView& view, const std::vector<std::string>& mount_points) {
    DROVER_CHECK(make_dirs(root, 0755));  // trusted path: driver state
    // An image's links are recreated here, and must not be followed on the host.
    DROVER_TRY(const auto dir, Directory::open(root));
    for (const HostView::Entry& entry : view.entries)
        DROVER_CHECK(make_mount_point(dir, entry.destination, entry.is_directory));
    for (const HostView::Symlink& link : view.symlinks) {
        DROVER_CHECK(make_mount_point(dir, link.destination.substr(0, link.destination.rfind('/')), true));
        if (Status made = dir.symlink(link.target, link.destination); !made && !dir.exists(link.destination))
            return made;
    }
    for (const std::string& path : mount_points) DROVER_CHECK(make_mount_point(dir, path, true));
    return {};
}

Status make_layers(const std::vector<Overlay>& overlays) {
    for (const Overlay& overlay : overlays) {
        const std::string upper = overlay.layer + "/upper";
        DROVER_CHECK(make_dirs(overlay.layer + "/work", 0700));  // trusted path: driver state
        DROVER_CHECK(make_dirs(upper, 0700));                    // trusted path: driver state
        struct stat info {};
        // trusted path: configured or pinned
        if (::stat(overlay.lower.c_str(), &info) != 0) return Error::from_errno(overlay.lower);
        // trusted path: driver state
        if (::chown(upper.c_str(), info.st_uid, info.st_gid) != 0 || ::chmod(upper.c_str(), info.st_mode & 07777) != 0)
            return Error::from_errno("set owner and mode of " + upper);
    }
    return {};
}

}  // namespace drover::drivers::oci
