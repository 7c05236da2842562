// SPDX-License-Identifier: Apache-2.0
#include "container.h"

#include <sys/sysmacros.h>

#include <algorithm>
#include <charconv>
#include <fstream>
#include <sstream>

#include "drover/directory.h"

namespace lxc {
namespace {

using drover::Directory;

constexpr uint64_t kFileBytesMax = 1 << 20;
constexpr uint32_t kNobody = 65534;

// LXC's cgroups, below the task's.
constexpr char kContainerCgroup[] = "/container";
constexpr char kMonitorCgroup[] = "/monitor";

constexpr char kConfigTemplate[] = R"(
lxc.uts.name = {hostname}
lxc.rootfs.path = dir:{root}
lxc.mount.auto = proc:mixed sys:ro
lxc.mount.entry = shm dev/shm tmpfs nosuid,nodev,mode=1777,create=dir 0 0
lxc.console.path = none
lxc.pty.max = 256

lxc.cgroup.dir.container = {container_cgroup}
lxc.cgroup.dir.monitor = {monitor_cgroup}
lxc.cgroup.dir.monitor.pivot = {task_cgroup}

lxc.seccomp.profile = {dir}/seccomp
lxc.apparmor.profile = unconfined
)";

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

// Rejects text that could have a special meaning in the configuration, where one injected line, such as an
// lxc.hook, would run a command on the host.
Status check_plain(std::string_view field, std::string_view text) {
    constexpr std::string_view kPunctuation = "/._-+%@";
    const auto plain = [&](unsigned char c) { return std::isalnum(c) || kPunctuation.find(c) != text.npos; };
    if (std::ranges::all_of(text, plain)) return {};
    return make_error(Code::InvalidArgument, "{}: expected only letters, digits and {}, found {:?}", field,
                      kPunctuation, text);
}

Result<std::string> device_settings(const std::vector<sdk::DeviceNode>& devices) {
    const bool v2 = drover::cgroup::mounted().version == drover::cgroup::Version::V2;
    const std::string key = v2 ? "lxc.cgroup2.devices" : "lxc.cgroup.devices";
    std::string text = key + ".deny = a\n";
    for (const char* number : kStandardDevices) text += fmt::format("{}.allow = c {} rwm\n", key, number);
    for (const auto& [task_path, host_path, access] : devices) {
        DROVER_CHECK(check_plain("device", task_path + access));
        struct stat node {};
        if (::stat(host_path.c_str(), &node) != 0) return Error::from_errno("device " + task_path);
        text += fmt::format("{}.allow = {} {}:{} {}\n", key, S_ISBLK(node.st_mode) ? 'b' : 'c',
                            major(node.st_rdev), minor(node.st_rdev), access);
        text += fmt::format("lxc.mount.entry = {} {} none bind,create=file 0 0\n", host_path,
                            task_path.substr(1));
    }
    return text;
}

}  // namespace

Status write_config(const sdk::TaskConfig& task, const sdk::Sandbox& sandbox, const std::string& cgroup) {
    DROVER_CHECK(check_plain("state_dir", sandbox.dir));
    DROVER_CHECK(check_plain("cgroup", cgroup));
    std::string text =
        fmt::format(fmt::runtime(kConfigTemplate), fmt::arg("hostname", sandbox.hostname),
                    fmt::arg("root", sandbox.root), fmt::arg("dir", sandbox.dir),
                    fmt::arg("task_cgroup", cgroup), fmt::arg("container_cgroup", cgroup + kContainerCgroup),
                    fmt::arg("monitor_cgroup", cgroup + kMonitorCgroup));
    if (task.network_isolation && task.network_isolation->mode == sdk::NetworkMode::Group) {
        DROVER_CHECK(check_plain("network namespace", task.network_isolation->path));
        text += "lxc.namespace.share.net = " + task.network_isolation->path + "\n";
    } else {
        text += "lxc.net.0.type = none\n";  // LXC's name for the host's network
    }
    // cgroup v1 counts an OOM kill only in the victim's own cgroup, and LXC removes its own before the SDK
    // can read them. So move the container into the task's.
    if (drover::cgroup::mounted().version == drover::cgroup::Version::V1) {
        DROVER_TRY(const auto group, drover::cgroup::Cgroup::open(cgroup));
        text += fmt::format("lxc.hook.start-host = /bin/sh -c 'echo $LXC_PID >{}/cgroup.procs'\n",
                            group.dir("memory"));
    }
    DROVER_TRY(const std::string devices, device_settings(sandbox.devices));
    DROVER_TRY(const Directory dir, Directory::open(sandbox.dir));
    DROVER_CHECK(dir.write("seccomp", kSeccompProfile, {}));
    return dir.write("config", text + devices, {});
}

Status check_cgroups() {
    const auto& layout = drover::cgroup::mounted();
    if (layout.version == drover::cgroup::Version::V1 && !layout.hierarchy("devices"))
        return Error(Code::FailedPrecondition,
                     "the devices cgroup controller is missing; enable and mount it");
    // LXC's cgroup paths are relative to PID 1's cgroup. From any other place, they would miss the task's.
    std::ifstream cgroups("/proc/1/cgroup");
    for (std::string line; std::getline(cgroups, line);)
        if (!line.ends_with(":/") && !line.ends_with(":/init.scope"))
            return Error(Code::FailedPrecondition,
                         "PID 1 is in the cgroup " + line + "; move it to / or /init.scope");
    return {};
}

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

}  // namespace lxc
