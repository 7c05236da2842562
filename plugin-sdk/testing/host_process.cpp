// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/host_process.h"

#include <sched.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "cgroup/cgroup.h"

namespace drover::sdk::testing {
namespace {

constexpr int64_t kUnlimited = int64_t{1} << 62;  // cgroup v1 shows "no limit" as a huge number

std::string proc_entry(pid_t pid, std::string_view entry) {
    return fmt::format("/proc/{}/{}", pid, entry);
}

std::optional<int64_t> read_number(const std::string& path) {
    return parse_int(trim(read_file(path).value_or("")));
}

// Returns the mount point for a line of /proc/PID/cgroup, or null if the line is not about `wanted`.
const std::string* hierarchy_root(const std::string& controllers, std::string_view wanted) {
    const cgroup::Layout& layout = cgroup::mounted();
    if (layout.version == cgroup::Version::V2) return controllers.empty() ? &layout.root2 : nullptr;
    for (const std::string& controller : split(controllers.empty() ? "unified" : controllers, ','))
        if (wanted.empty() || controller == wanted) return layout.hierarchy(controller);
    return nullptr;
}

HostProcess::Settings cgroup_settings(pid_t pid, std::string_view controller, std::string_view file) {
    const auto shared = cgroups_of(::getpid(), controller);
    HostProcess::Settings settings;
    for (const std::string& dir : cgroups_of(pid, controller))
        if (const auto value = read_number(join_path(dir, file));
            value && *value < kUnlimited && std::ranges::count(shared, dir) == 0)
            settings[dir] = *value;
    return settings;
}

Result<Credentials> read_credentials(pid_t pid) {
    DROVER_TRY(const std::string text, read_file(proc_entry(pid, "status")));
    StringMap status;
    for (const std::string& line : split(text, '\n'))
        if (const size_t colon = line.find(':'); colon != std::string::npos)
            status[line.substr(0, colon)] = line.substr(colon + 1);
    return Credentials::parse(status);
}

}  // namespace

Result<HostProcess> HostProcess::read(pid_t pid) {
    HostProcess process;
    process.pid = pid;
    process.parent = sys::read_proc_stat(pid).parent;
    process.name = process_name(pid);
    DROVER_TRY(process.credentials, read_credentials(pid));
    process.oom_score_adj = read_number(proc_entry(pid, "oom_score_adj")).value_or(0);
    for (const auto& [name, resource] : {std::pair("rtprio", RLIMIT_RTPRIO), std::pair("nice", RLIMIT_NICE)})
        if (rlimit limit{}; ::prlimit(pid, resource, nullptr, &limit) == 0)
            process.priority_limits[name] = static_cast<int64_t>(limit.rlim_max);

    cpu_set_t cpus;
    if (::sched_getaffinity(pid, sizeof cpus, &cpus) != 0) return Error::from_errno("sched_getaffinity");
    for (size_t cpu = 0; cpu < CPU_SETSIZE; ++cpu)
        if (CPU_ISSET(cpu, &cpus)) process.cpus.insert(static_cast<int>(cpu));

    const bool unified = cgroup::mounted().version == cgroup::Version::V2;
    process.memory_limits = cgroup_settings(pid, "memory", unified ? "memory.max" : "memory.limit_in_bytes");
    process.process_limits = cgroup_settings(pid, "pids", "pids.max");
    process.cpu_weights = cgroup_settings(pid, "cpu", unified ? "cpu.weight" : "cpu.shares");

    for (const std::string kind : {"ipc", "mnt", "net", "pid", "user"})
        process.scopes[kind] = file_id(proc_entry(pid, "ns/" + kind));
    // Comes last, to prove that the process still ran while the rest was read.
    process.scopes["root"] = file_id(proc_entry(pid, "root"));
    if (process.scopes["root"].empty()) return Error::from_errno(proc_entry(pid, "root"));
    return process;
}

std::string file_id(const std::string& path) {
    struct stat file {};
    if (::stat(path.c_str(), &file) != 0) return "";
    return fmt::format("{}:{}", static_cast<int64_t>(file.st_dev), static_cast<int64_t>(file.st_ino));
}

std::string process_name(pid_t pid) {
    return std::string(trim(read_file(proc_entry(pid, "comm")).value_or("")));
}

bool has_variable(pid_t pid, const std::string& name, const std::string& value) {
    const auto entries = split(read_file(proc_entry(pid, "environ")).value_or(""), '\0');
    return std::ranges::count(entries, name + "=" + value) > 0;
}

std::vector<std::string> cgroups_of(pid_t pid, std::string_view controller) {
    std::vector<std::string> dirs;
    for (const std::string& line : split(read_file(proc_entry(pid, "cgroup")).value_or(""), '\n')) {
        const auto fields = split(line, ':');  // ID:CONTROLLERS:PATH; the path may contain colons
        const std::string* root = fields.size() < 3 ? nullptr : hierarchy_root(fields[1], controller);
        if (!root) continue;
        std::string group = line.substr(fields[0].size() + fields[1].size() + 2);
        if (!group.starts_with('/') || group.starts_with("/..")) continue;  // outside our cgroup namespace
        for (; group.size() > 1; group.erase(group.rfind('/'))) dirs.push_back(*root + group);
    }
    return dirs;
}

}  // namespace drover::sdk::testing
