// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/sandbox_files.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mount.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "base/directory.h"
#include "base/files.h"
#include "base/hash.h"
#include "base/search_path.h"
#include "drover/resolv_conf.h"
#include "drover/users.h"
#include "plugin-sdk/process/memory_dir.h"
#include "plugin-sdk/process/spec_writer.h"
#include "plugin-sdk/shim/init_wire.h"

namespace drover::sdk {
namespace {

constexpr size_t kSandboxMountsMax = 512;
constexpr uint64_t kSandboxFileBytesMax = 16 << 20;
// Runtimes mount file systems here, or write here as root. /run/host is systemd's place for them.
constexpr std::string_view kRuntimeDirs[] = {"/dev/", "/proc/", "/sys/", "/run/host/"};

std::string descriptor_path(const UniqueFd& fd) {
    return fmt::format("/proc/self/fd/{}", fd.get());
}

std::string normal_task_path(const std::string& path) {
    return std::filesystem::path("/./" + path).lexically_normal();
}

Status set_mount_attributes(int mount, unsigned flags, mount_attr attributes) {
    if (::syscall(SYS_mount_setattr, mount, "", AT_EMPTY_PATH | flags, &attributes, sizeof attributes) == 0)
        return {};
    return Error::from_errno("mount_setattr");
}

// Below the allocation's directory, a task may have planted a link. Other paths come from the operator.
Result<UniqueFd> open_mount_source(const TaskConfig& task, const std::string& path) {
    if (!path.starts_with(task.alloc_dir + "/")) {
        UniqueFd source(::open(path.c_str(), O_PATH | O_CLOEXEC));
        if (!source) return Error::from_errno(path);
        return source;
    }
    DROVER_TRY(const auto alloc, Directory::open(task.alloc_dir + "/"));
    DROVER_TRY(auto source, alloc.find(path.substr(task.alloc_dir.size())));
    if (S_ISLNK(source.mode)) return make_error(Code::PermissionDenied, "{} is a symbolic link", path);
    return std::move(source.fd);
}

Result<Directory::Entry> ensure_mount_point(const Directory& root, const std::string& path,
                                            bool is_directory) {
    const std::string dir = is_directory ? path : path.substr(0, path.rfind('/'));
    DROVER_TRY(const auto parent, root.ensure_dir(dir, {.mode = 0755}, Links::Inside));
    if (const std::string name = path.substr(dir.size()); !is_directory && !parent.exists(name))
        DROVER_CHECK(parent.create(name, {.mode = 0644}));
    DROVER_TRY(auto point, root.find(path, Links::Inside));

    const std::string resolved = normal_task_path(point.path.substr(root.path().size()) + "/");
    const auto overlaps = [&](std::string_view reserved) {
        return resolved.starts_with(reserved) || reserved.starts_with(resolved);
    };
    if (std::ranges::any_of(kRuntimeDirs, overlaps))
        return make_error(Code::InvalidArgument, "{} belongs to the runtime; choose another destination",
                          resolved);
    return point;
}

Status attach_mount(const TaskConfig& task, const Mount& mount, const Directory& root) {
    DROVER_TRY(const UniqueFd source, open_mount_source(task, mount.host_path));
    const UniqueFd tree(
        static_cast<int>(::syscall(SYS_open_tree, source.get(), "",
                                   OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH | AT_RECURSIVE)));
    struct stat info {};
    if (!tree || ::fstat(tree.get(), &info) != 0) return Error::from_errno("bind " + mount.host_path);

    mount_attr attributes{};
    attributes.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | (mount.read_only ? MOUNT_ATTR_RDONLY : 0);
    // A task cannot mount anything, so "bidirectional" is the same as "host-to-task". Neither lets the
    // sandbox's removal unmount anything on the host.
    const bool follows_host = !mount.propagation_mode.empty() && mount.propagation_mode != "private";
    attributes.propagation = follows_host ? MS_SLAVE : MS_PRIVATE;
    DROVER_CHECK(set_mount_attributes(tree.get(), AT_RECURSIVE, attributes));

    DROVER_TRY(const auto point, ensure_mount_point(root, mount.task_path, S_ISDIR(info.st_mode)));
    if (::syscall(SYS_move_mount, tree.get(), "", point.fd.get(), "",
                  MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) != 0)
        return Error::from_errno("attach " + mount.host_path);
    return {};
}

// Returns the mounts in the order of mounting: parents before their children, and the init above all.
std::vector<Mount> sandbox_mounts(const TaskConfig& task, const SandboxFiles& files) {
    std::vector<Mount> mounts;
    const auto add = [&](std::string task_path, std::string host_path) -> Mount& {
        Mount& mount = mounts.emplace_back();
        mount.task_path = std::move(task_path);
        mount.host_path = std::move(host_path);
        return mount;
    };
    add("/alloc", task.shared_alloc_dir());
    add("/alloc/logs", task.shared_alloc_dir() + "/logs").read_only = true;
    for (const char* dir : {"/local", "/secrets", "/tmp"}) add(dir, task.task_dir() + dir);
    mounts.insert(mounts.end(), task.mounts.begin(), task.mounts.end());
    for (Mount& mount : mounts) mount.task_path = normal_task_path(mount.task_path);
    std::ranges::stable_sort(mounts, {}, &Mount::task_path);
    add(shim::kInitDir, files.init_dir());
    add(join_path(shim::kInitDir, shim::kInitStatus), files.status_file());
    return mounts;
}

Result<Directory> mount_sandbox_root(const Directory& files, const std::string& image,
                                     const std::string& path) {
    DROVER_TRY(const auto lower, Directory::open(image + "/").context("image"));
    DROVER_TRY(const auto upper, files.ensure_dir("upper", {.mode = 0755}));
    DROVER_TRY(const auto work, files.ensure_dir("work", {.mode = 0700}));
    const std::string layers =
        fmt::format("lowerdir={},upperdir={},workdir={}", descriptor_path(lower.self().fd),
                    descriptor_path(upper.self().fd), descriptor_path(work.self().fd));
    if (::mount("overlay", path.c_str(), "overlay", MS_NOSUID | MS_NODEV, layers.c_str()) != 0)
        return Error::from_errno(fmt::format("mount an overlay of {} in {}", image, files.path()));
    DROVER_TRY(auto root, Directory::open(path));
    for (const char* dir : {"dev", "etc", "proc", "run", "sys"})
        DROVER_CHECK(root.ensure_dir(dir, {.mode = 0755}));
    // Otherwise, some runtimes would mount their own, which hides the task's mounts below /run.
    if (::mount("tmpfs", (path + "/run").c_str(), "tmpfs", MS_NOSUID | MS_NODEV, "mode=755") != 0)
        return Error::from_errno("mount /run");
    return root;
}

bool joins_group_network(const TaskConfig& task) {
    return task.network_isolation && task.network_isolation->mode == NetworkMode::Group;
}

HostsConfig sandbox_host(const TaskConfig& task) {
    HostsConfig host;
    if (joins_group_network(task)) host = task.network_isolation->hosts.value_or(host);
    if (host.hostname.empty()) host.hostname = task.alloc_id.substr(0, 8);
    if (host.address.empty()) host.address = "127.0.1.1";
    return host;
}

Status write_sandbox_etc(const TaskConfig& task, const Directory& root) {
    const auto write = [&](const char* name, const std::string& text) {
        return root.write(name, text, {0644});
    };
    const auto read = [&](const char* name) {
        return root.read(name, kSandboxFileBytesMax, Links::Inside).value_or("");
    };
    if (task.account) {
        DROVER_CHECK(write("etc/passwd", with_passwd_entry(read("etc/passwd"), *task.account)));
        DROVER_CHECK(write("etc/group", with_group_entries(read("etc/group"), *task.account)));
    }
    const HostsConfig host = sandbox_host(task);
    DROVER_CHECK(write("etc/hosts", fmt::format("127.0.0.1 localhost\n::1 localhost\n{} {}\n", host.address,
                                                host.hostname)));
    const auto loopback = joins_group_network(task) ? Loopback::Own : Loopback::Machines;
    return write("etc/resolv.conf", resolv_conf(task.dns.value_or(DnsConfig()), loopback).value_or(""));
}

// The host's node may be closed to the task's user.
Status copy_device_node(const DeviceNode& device, const std::string& path, const ProcessUser& user) {
    struct stat node {};
    if (::stat(device.host_path.c_str(), &node) != 0) return Error::from_errno("device " + device.host_path);
    if (!S_ISCHR(node.st_mode) && !S_ISBLK(node.st_mode))
        return make_error(Code::InvalidArgument, "device {}: is not a device node", device.host_path);
    const auto allows = [&](char access) {
        return device.cgroup_permissions.empty() ||
               device.cgroup_permissions.find(access) != std::string::npos;
    };
    const mode_t mode = (allows('r') ? S_IRUSR : 0) | (allows('w') ? S_IWUSR : 0);
    // A read-only node stays root's, because its owner could change the mode.
    const bool is_owned = allows('w');
    if (::mknod(path.c_str(), node.st_mode & S_IFMT, node.st_rdev) != 0 ||
        ::chmod(path.c_str(), is_owned ? mode : mode | mode >> 3) != 0 ||
        ::chown(path.c_str(), is_owned ? user.uid : 0, user.gid) != 0)
        return Error::from_errno("copy the device " + device.host_path);
    return {};
}

Result<std::string> encode_payload(const TaskConfig& task, const Payload& payload) {
    if (payload.command.empty() || payload.command.front().empty())
        return Error(Code::InvalidArgument, "command: must not be empty");
    ProcessSpec spec;
    spec.task_id = task.id;
    spec.command = shim::kInitDir;
    spec.args = payload.command;
    for (const auto& [name, value] : task.env) spec.env.push_back(fmt::format("{}={}", name, value));
    if (!task.env.contains("PATH")) spec.env.push_back(fmt::format("PATH={}", kDefaultPath));
    spec.work_dir = payload.work_dir.starts_with('/') ? payload.work_dir : "/" + payload.work_dir;
    spec.user = payload.user;
    return encode_spec(spec, {});
}

}  // namespace

// Every user can see the name in `ps`, and a full allocation ID gives access to the allocation's files.
SandboxFiles::SandboxFiles(const std::string& state_dir, const std::string& task_id)
    : name_(fmt::format("drover-{:016x}", fnv64(task_id.data(), task_id.size()))),
      dir_(state_dir + "/.sandboxes/" + name_) {}

Status SandboxFiles::check_support(const std::string& state_dir) {
    if (::geteuid() != 0)
        return Error(Code::FailedPrecondition, "the driver needs root; run the agent as root");
    if (::syscall(SYS_mount_setattr, -1, "", 0, nullptr, 0) != 0 && errno == ENOSYS)
        return Error(Code::FailedPrecondition, "the kernel lacks mount_setattr; use Linux 5.12 or later");
    if (!UniqueFd(static_cast<int>(::syscall(SYS_fsopen, "overlay", FSOPEN_CLOEXEC))))
        return Error::from_errno("the driver needs the overlay kernel module and CAP_SYS_ADMIN");
    if (!state_dir.starts_with('/'))
        return make_error(Code::InvalidArgument, "state_dir: expected an absolute path, found {:?}",
                          state_dir);
    struct statfs info {};
    // The directory may not exist before the first task starts.
    for (std::string path = state_dir; ::statfs((path + "/").c_str(), &info) != 0 && !path.empty();)
        path.resize(path.rfind('/'));
    if (info.f_type == OVERLAYFS_SUPER_MAGIC || (info.f_flags & (ST_RDONLY | ST_NOEXEC)) != 0)
        return make_error(Code::FailedPrecondition,
                          "{} is on an overlay, read-only or noexec file system; set another state_dir",
                          state_dir);
    return {};
}

Sandbox SandboxFiles::paths() const {
    const std::string dir = memory_dir() + "/runtime";
    return {.name = name_, .dir = dir, .log_file = dir + "/runtime.log", .root = memory_dir() + "/root"};
}

Result<Sandbox> SandboxFiles::create(const TaskConfig& task, const Payload& payload,
                                     const std::string& init_program) const {
    if (const size_t count = task.mounts.size() + task.devices.size(); count > kSandboxMountsMax)
        return make_error(Code::InvalidArgument, "expected at most {} mounts and devices, found {}",
                          kSandboxMountsMax, count);
    Sandbox sandbox = paths();
    sandbox.command = {join_path(shim::kInitDir, shim::kInitProgram), "init"};
    sandbox.hostname = sandbox_host(task).hostname;
    const auto is_name_character = [](unsigned char c) {
        return std::isalnum(c) || c == '-' || c == '.' || c == '_';
    };
    if (!std::ranges::all_of(sandbox.hostname, is_name_character))
        return make_error(Code::InvalidArgument, "hostname: expected a DNS name, found {:?}",
                          sandbox.hostname);
    for (const DeviceNode& device : task.devices)
        sandbox.devices.push_back({normal_task_path(device.task_path),
                                   fmt::format("{}/devices/{}", memory_dir(), sandbox.devices.size()),
                                   device.cgroup_permissions.empty() ? "rw" : device.cgroup_permissions});

    // Outside the init's directory, which a task with the root user can change.
    const std::string complete = memory_dir() + "/complete";
    if (path_exists(complete)) return sandbox;
    DROVER_CHECK(remove());
    DROVER_CHECK(build(task, payload, sandbox, init_program));
    DROVER_CHECK(write_file(complete, ""));
    return sandbox;
}

Status SandboxFiles::build(const TaskConfig& task, const Payload& payload, const Sandbox& sandbox,
                           const std::string& init_program) const {
    DROVER_TRY(const std::string encoded, encode_payload(task, payload));
    DROVER_CHECK(make_dirs(dir_, 0700));
    DROVER_TRY(const bool mounted, mount_memory_dir(memory_dir()));
    if (!mounted) return Error(Code::PermissionDenied, "the driver may not mount; run the agent as root");
    DROVER_TRY(const auto memory, Directory::open(memory_dir()));
    mount_attr attributes{};
    attributes.attr_clr = MOUNT_ATTR_NOEXEC | MOUNT_ATTR_NODEV;
    attributes.propagation = MS_PRIVATE;
    DROVER_CHECK(set_mount_attributes(memory.self().fd.get(), 0, attributes));
    for (const char* dir : {"devices", "init", "root", "runtime"})
        DROVER_CHECK(memory.ensure_dir(dir, {.mode = 0700}));

    DROVER_TRY(const auto init, memory.subdir("init"));
    DROVER_TRY(const std::string program, read_file(init_program, kSandboxFileBytesMax));
    DROVER_CHECK(init.write(shim::kInitProgram, program, {.mode = 0500}));
    DROVER_CHECK(init.write(shim::kInitPayload, encoded, {}));
    for (size_t i = 0; i < task.devices.size(); ++i)
        DROVER_CHECK(copy_device_node(task.devices[i], sandbox.devices[i].host_path, *payload.user));

    DROVER_TRY(const auto files, Directory::open(dir_));
    DROVER_CHECK(write_file(status_file(), "", 0600));
    DROVER_TRY(const auto root, mount_sandbox_root(files, payload.image, sandbox.root));
    DROVER_CHECK(write_sandbox_etc(task, root));
    DROVER_CHECK(grant_volume_access(task, *payload.user));
    for (const Mount& mount : sandbox_mounts(task, *this))
        DROVER_CHECK(attach_mount(task, mount, root).context("mount " + mount.task_path));
    return {};
}

Status SandboxFiles::remove() const {
    DROVER_CHECK(unmount_memory_dir(memory_dir()));
    const auto parent = Directory::open(dir_.substr(0, dir_.rfind('/')));
    if (!parent) return parent.error().code() == Code::NotFound ? Status() : parent.error();
    return parent->remove_all(name_);
}

}  // namespace drover::sdk
