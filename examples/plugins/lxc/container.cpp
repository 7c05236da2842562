// SPDX-License-Identifier: Apache-2.0
// Translates a task into an LXC container.
#include "container.h"

#include <sys/sysmacros.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <sstream>

#include "drover/directory.h"
#include "drover/process_task.h"
#include "drover/resolv_conf.h"
#include "helper.h"

asm(".pushsection .rodata\n"
    "lxc_helper_begin: .incbin \"" HELPER_FILE
    "\"\n"
    "lxc_helper_end:\n"
    ".popsection");
extern "C" [[gnu::visibility("hidden")]] const char lxc_helper_begin[], lxc_helper_end[];

namespace lxc {
namespace {

namespace fs = std::filesystem;
using drover::Directory;

constexpr uint64_t kFileBytesMax = 1 << 20;
constexpr size_t kAttachmentsMax = 512;
constexpr uint32_t kNobody = 65534;

// [settings]
constexpr char kConfigTemplate[] = R"(
lxc.uts.name = {hostname}
lxc.rootfs.path = overlay:{image}:{dir}/upper
lxc.mount.auto = proc:mixed sys:ro
lxc.mount.entry = shm dev/shm tmpfs nosuid,nodev,mode=1777,create=dir 0 0
lxc.mount.entry = {helper} {helper_mount} none bind,ro,create=file 0 0
lxc.console.path = none
lxc.pty.max = 256

lxc.cgroup.dir.container = {container_cgroup}
lxc.cgroup.dir.monitor = {monitor_cgroup}
lxc.cgroup.dir.monitor.pivot = {task_cgroup}

lxc.no_new_privs = 1
lxc.cap.keep = chown dac_override fowner fsetid kill net_bind_service setgid setuid
lxc.seccomp.profile = {dir}/seccomp
lxc.apparmor.profile = unconfined
)";
// [/settings]

// Denies kernel interfaces that need no capability. 0x10000000 is CLONE_NEWUSER, which would grant all
// capabilities in a new namespace. Error 38, ENOSYS, makes programs fall back to an older call. The socket
// families are AF_ALG and AF_VSOCK; without the second condition, 32-bit programs could open no socket.
constexpr char kSeccompProfile[] = R"(2
denylist
[all]
add_key errno 1
bpf errno 1
clone errno 1 [0,0x10000000,SCMP_CMP_MASKED_EQ,0x10000000]
clone3 errno 38
io_uring_setup errno 38
keyctl errno 1
perf_event_open errno 1
request_key errno 1
socket errno 1 [0,38,SCMP_CMP_MASKED_EQ,0xffffffff] [1,0,SCMP_CMP_MASKED_EQ,0xfff00000]
socket errno 1 [0,40,SCMP_CMP_MASKED_EQ,0xffffffff] [1,0,SCMP_CMP_MASKED_EQ,0xfff00000]
syslog errno 1
unshare errno 1 [0,0x10000000,SCMP_CMP_MASKED_EQ,0x10000000]
userfaultfd errno 1
)";

// null, zero, full, random, urandom, tty, ptmx and pts/*.
constexpr const char* kStandardDevices[] = {"1:3", "1:5", "1:7", "1:8", "1:9", "5:0", "5:2", "136:*"};

std::vector<std::string> split(const std::string& text, char separator) {
    std::vector<std::string> parts;
    std::istringstream stream(text);
    for (std::string part; std::getline(stream, part, separator);) parts.push_back(part);
    return parts;
}

std::optional<uint32_t> parse_id(std::string_view text) {
    uint32_t id = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), id);
    // LXC takes the highest ID to mean "stay root".
    if (error != std::errc() || end != text.data() + text.size() || id == UINT32_MAX) return std::nullopt;
    return id;
}

Result<std::string> real_path(const std::string& path) {
    std::error_code error;
    const fs::path real = fs::canonical(path, error);
    if (error) return Error::from_errno(path, error.value());
    return real.string();
}

bool has_group_network(const sdk::TaskConfig& task) {
    return task.network_isolation && task.network_isolation->mode == sdk::NetworkMode::Group;
}

sdk::HostsConfig host_entry(const sdk::TaskConfig& task) {
    sdk::HostsConfig entry;
    if (has_group_network(task)) entry = task.network_isolation->hosts.value_or(entry);
    if (entry.hostname.empty()) entry.hostname = task.alloc_id.substr(0, 8);
    if (entry.address.empty()) entry.address = "127.0.1.1";
    return entry;
}

Result<std::string> device_rules(const sdk::TaskConfig& task) {
    const bool v2 = drover::cgroup::mounted().version == drover::cgroup::Version::V2;
    const std::string key = v2 ? "lxc.cgroup2.devices" : "lxc.cgroup.devices";
    std::string rules = key + ".deny = a\n";
    for (const char* number : kStandardDevices) rules += fmt::format("{}.allow = c {} rwm\n", key, number);
    for (const sdk::DeviceNode& device : task.devices) {
        struct stat node {};
        if (::stat(device.host_path.c_str(), &node) != 0)
            return Error::from_errno("device " + device.host_path);
        if (!S_ISCHR(node.st_mode) && !S_ISBLK(node.st_mode))
            return make_error(Code::InvalidArgument, "device {}: not a device file", device.host_path);
        const std::string access = device.cgroup_permissions.empty() ? "rw" : device.cgroup_permissions;
        DROVER_CHECK(check_plain("device permissions", access));
        rules += fmt::format("{}.allow = {} {}:{} {}\n", key, S_ISBLK(node.st_mode) ? 'b' : 'c',
                             major(node.st_rdev), minor(node.st_rdev), access);
    }
    return rules;
}

// Writes hosts and resolv.conf into the writable layer, where they hide the image's files.
Status write_network_files(const Directory& container, const sdk::TaskConfig& task) {
    DROVER_TRY(const Directory etc, container.ensure_dir("upper/etc", {.mode = 0755}));
    const sdk::HostsConfig self = host_entry(task);
    const auto hosts =
        fmt::format("127.0.0.1 localhost\n::1 localhost\n{} {}\n", self.address, self.hostname);
    DROVER_CHECK(etc.write("hosts", hosts, {.mode = 0644}));
    const auto loopback = has_group_network(task) ? sdk::Loopback::Own : sdk::Loopback::Machines;
    const auto resolvers = sdk::resolv_conf(task.dns.value_or(sdk::DnsConfig()), loopback);
    return etc.write("resolv.conf", resolvers.value_or(""), {.mode = 0644});
}

}  // namespace

Container::Container(const std::string& state_dir, const std::string& task_id)
    : lxcpath_(state_dir + "/.lxc"), name_(sdk::task_dir_name(task_id)) {
    // Every user can see the name in `ps`, and a full allocation ID gives access to the allocation's files.
    constexpr size_t kUuidLength = 36, kShortLength = 8;
    if (task_id.find('/') == kUuidLength) name_.erase(kShortLength, kUuidLength - kShortLength);
}

Result<std::string> Container::config(const sdk::TaskConfig& task, const std::string& image,
                                      const std::string& cgroup) const {
    const std::string hostname = host_entry(task).hostname;
    DROVER_CHECK(check_plain("hostname", hostname));
    DROVER_CHECK(check_plain("image", image));
    DROVER_CHECK(check_plain("state_dir", dir()));
    DROVER_CHECK(check_plain("cgroup", cgroup));
    std::string text = fmt::format(
        fmt::runtime(kConfigTemplate), fmt::arg("hostname", hostname), fmt::arg("image", image),
        fmt::arg("dir", dir()), fmt::arg("helper", file(kHelperFile)), fmt::arg("helper_mount", kHelperMount),
        fmt::arg("task_cgroup", cgroup), fmt::arg("container_cgroup", cgroup + kContainerCgroup),
        fmt::arg("monitor_cgroup", cgroup + kMonitorCgroup));
    if (has_group_network(task)) {
        DROVER_CHECK(check_plain("network namespace", task.network_isolation->path));
        text += "lxc.namespace.share.net = " + task.network_isolation->path + "\n";
    } else {
        text += "lxc.net.0.type = none\n";  // LXC's name for the host's network
    }
    DROVER_TRY(const std::string devices, device_rules(task));
    return text + devices;
}

Status Container::create(const sdk::TaskConfig& task, const std::string& image,
                         const std::string& cgroup) const {
    DROVER_TRY(const std::string text, config(task, image, cgroup));
    const fs::path containers = lxcpath_;
    DROVER_TRY(const Directory state, Directory::open(containers.parent_path() / ""));
    DROVER_TRY(const Directory files,
               state.ensure_dir((containers.filename() / name_).string(), {.mode = 0700}));
    // The configuration is written last. If it exists, a start is being repeated and the container may run.
    if (files.exists("config")) return {};
    for (const char* mount_point : {"upper/dev", "upper/proc", "upper/sys"})
        DROVER_CHECK(files.ensure_dir(mount_point, {.mode = 0755}));
    DROVER_CHECK(write_network_files(files, task));
    DROVER_CHECK(files.write(kHelperFile, {lxc_helper_begin, lxc_helper_end}, {.mode = 0555}));
    DROVER_CHECK(files.write("seccomp", kSeccompProfile, {}));
    return files.write("config", text, {});
}

// [remove]
Status Container::remove() const {
    if (name_.empty()) return {};
    ::unlink(("/run/lxc/lock" + lxcpath_ + "/." + name_).c_str());  // LXC never removes its lock file.
    const auto containers = Directory::open(lxcpath_);
    if (!containers) return containers.error().code() == Code::NotFound ? Status() : containers.error();
    return containers->remove_all(name_);
}
// [/remove]

std::string Container::launch_error() const {
    const auto files = Directory::open(dir());
    if (!files) return "";
    const auto first_line = [&](const char* name) {
        const std::string text = files->read(name, kFileBytesMax).value_or("");
        return text.substr(0, text.find('\n'));
    };
    const std::string error = first_line(kErrorFile), log = first_line(kLogFile);
    // LXC logs "<program, time, module> - <source location> - <message>".
    const size_t message = log.find(" - ", log.find(" - ") + 1);
    return error.empty() || message == log.npos ? error : error + ": " + log.substr(message + 3);
}

Status check_plain(std::string_view field, std::string_view text) {
    constexpr std::string_view kPunctuation = "/._-+%@";
    const auto plain = [&](unsigned char c) { return std::isalnum(c) || kPunctuation.find(c) != text.npos; };
    if (std::ranges::all_of(text, plain)) return {};
    return make_error(Code::InvalidArgument, "{}: expected only letters, digits and {}, found {:?}", field,
                      kPunctuation, text);
}

// [image]
Result<std::string> find_image(const std::string& image_dir, const std::string& name) {
    DROVER_CHECK(check_plain("image", name));
    if (name.empty() || name.starts_with('.') || name.find('/') != name.npos)
        return make_error(Code::InvalidArgument, "image: expected a name in {}, found {:?}", image_dir, name);
    return real_path(image_dir + "/" + name).context("image");
}
// [/image]

Result<sdk::ProcessUser> find_image_user(const std::string& image, const std::string& user) {
    const std::string name = user.empty() ? "nobody" : user.substr(0, user.find(':'));
    std::optional<uint32_t> uid = name == "nobody" ? kNobody : parse_id(name), gid = uid;
    DROVER_TRY(const Directory root, Directory::open(image));
    const auto passwd = root.read("etc/passwd", kFileBytesMax, drover::Links::Inside);
    if (!passwd && passwd.error().code() != Code::NotFound) return passwd.error();
    for (const std::string& line : split(passwd.value_or(""), '\n')) {
        const auto fields = split(line, ':');
        if (fields.size() < 4 || (fields[0] != name && fields[2] != name)) continue;
        uid = parse_id(fields[2]);
        gid = parse_id(fields[3]);
        break;
    }
    if (user.size() > name.size()) gid = parse_id(user.substr(name.size() + 1));
    if (!uid || !gid)
        return make_error(Code::InvalidArgument,
                          "user: expected UID, UID:GID or a name in the image's /etc/passwd, found {:?}",
                          user);
    return sdk::ProcessUser{.uid = *uid, .gid = *gid, .groups = {}};
}

Result<std::vector<std::string>> attachment_args(const sdk::TaskConfig& task) {
    if (const size_t count = task.devices.size() + task.mounts.size(); count > kAttachmentsMax)
        return make_error(Code::InvalidArgument, "expected at most {} mounts and devices, found {}",
                          kAttachmentsMax, count);
    std::vector<std::string> args;
    const auto add = [&](const std::string& kind, const std::string& host_path,
                         const std::string& task_path) {
        args.insert(args.end(), {kind, host_path, (fs::path("/") / task_path).lexically_normal()});
    };
    // Devices come first, so that their nodes cannot end up in a directory of the host.
    for (const sdk::DeviceNode& device : task.devices) {
        DROVER_TRY(const std::string source, real_path(device.host_path).context("device"));
        add("device", source, device.task_path);
    }

    // Links below the allocation's directory stay unresolved, so that the helper rejects them.
    DROVER_TRY(const std::string alloc, real_path(task.alloc_dir));
    add("rw", alloc + "/alloc", "/alloc");
    add("ro", alloc + "/alloc/logs", "/alloc/logs");
    for (const char* dir : {"/local", "/secrets", "/tmp"}) add("rw", alloc + "/" + task.name + dir, dir);

    std::vector<sdk::Mount> mounts = task.mounts;
    std::ranges::sort(mounts, {}, [](const sdk::Mount& mount) {  // parents before their children
        return (fs::path("/") / mount.task_path).lexically_normal();
    });
    for (const sdk::Mount& mount : mounts) {
        DROVER_TRY(const std::string source, mount.host_path.starts_with(task.alloc_dir + "/")
                                                 ? alloc + mount.host_path.substr(task.alloc_dir.size())
                                                 : real_path(mount.host_path).context("mount"));
        std::string kind = mount.read_only ? "ro" : "rw";
        // A task cannot mount anything, so "bidirectional" is the same as "host-to-task".
        if (!mount.propagation_mode.empty() && mount.propagation_mode != "private") kind += ",slave";
        add(kind, source, mount.task_path);
    }
    return args;
}

}  // namespace lxc
