// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/runtime.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/disk_space.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "base/uuid.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/work_dir.h"
#include "drivers/common/command_path.h"

namespace drover::drivers::oci {
namespace {

// A bundle without this file, including those of older versions, was started by runc.
constexpr char kCrunMarker[] = "started-by-crun";

// The task's id in the letters a runtime takes; unique because each task has a runtime root of its own.
std::string container_id(const std::string& task_id) {
    std::string id = task_id;
    for (char& c : id)
        if (!std::isalnum(static_cast<unsigned char>(c)) && c != '-' && c != '_' && c != '.') c = '_';
    return id;
}

// runc waits for the kernel and for its child, but for a few milliseconds: threads that wait with it cost
// more than they do. Tasks do not see it, their environment is their own.
constexpr char kRuntimeThreads[] = "GOMAXPROCS=1";

// What the runtime's processes take, which start in the task's group: it may not have less until they are
// gone. With cgroup v2 the copy in memory that runc runs itself from counts as well: 14.5 MB for one of its
// processes, and 16 MB were not enough.
int64_t runtime_memory_bytes() {
    return (cgroup::mounted().version == cgroup::Version::V2 ? 24 : 16) << 20;
}

// Enough for the threads of the runtime's process that becomes the task.
constexpr uint64_t kRuntimePids = 16;

// Without room, runc crashes with a stack dump of a hundred lines.
Status check_room_for_exec(const sdk::ProcessTask& task) {
    constexpr uint64_t kNeeded = 5;
    const auto& group = task.group();
    if (!group) return {};
    const auto read = [dir = container_cgroup(group->dir("pids"))](const char* name) {
        // trusted path: cgroup
        return parse_uint(trim(read_file(dir + name, 64).value_or("")));
    };
    const auto limit = read("/pids.max"), used = read("/pids.current");
    if (!limit || !used || *used + kNeeded <= *limit) return {};
    return make_error(Code::ResourceExhausted,
                      "the task uses {} of its pids_limit of {}, and starting a command needs {} more", *used,
                      *limit, kNeeded);
}

// Checks that the runtime will find the command. Returns it unchanged, because it is also argv[0].
Result<std::string> find_on_path(const std::string& command, const std::string& cwd, const std::string& path,
                                 const std::vector<ViewEntry>& view) {
    if (command.empty()) return make_error(Code::InvalidArgument, "command: must not be empty");
    const auto find = [&](const std::string& file) {
        return find_command(file.starts_with('/') ? file : join_path(cwd, file), "", "", "", view);
    };
    if (command.find('/') != std::string::npos) {
        DROVER_CHECK(find(command));
        return command;
    }
    std::optional<Error> unusable;
    for (const std::string& dir : split(path, ':')) {
        const auto found = find(dir.empty() ? command : join_path(dir, command));
        if (found) return command;
        if (!unusable && found.error().code() != Code::NotFound) unusable = found.error();
    }
    if (unusable) return *unusable;
    return make_error(Code::NotFound, "command \"{}\": not found (looked in {})", command,
                      replace_all(path, ":", ", "));
}

Result<std::string> find_exec_command(const std::string& command, const std::string& cwd,
                                      const std::string& path, const std::vector<ViewEntry>& view,
                                      CommandLookup lookup) {
    if (lookup == CommandLookup::PathFirst)
        if (auto found = find_on_path(command, cwd, path, view);
            found || found.error().code() != Code::NotFound)
            return found;
    return find_command(command, "/local", cwd, path, view);
}

// access(2) does not notice a file system that has aborted.
bool can_create_file(const std::string& dir) {
    // trusted path: driver state
    const UniqueFd file(::open(dir.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    return file || errno == EOPNOTSUPP;
}

}  // namespace

Result<std::string> find_runtime(const std::string& setting, const std::string& folders) {
    if (setting.starts_with('/')) {
        // trusted path: configured
        if (::access(setting.c_str(), X_OK) != 0) return Error::from_errno(setting);
        return setting;
    }
    if (!setting.empty()) {
        if (auto found = find_program(setting, folders)) return *found;
        return make_error(Code::NotFound, "{} is not installed (looked in {})", setting, folders);
    }
    for (const char* name : {"runc", "crun"})
        if (auto found = find_program(name, folders)) return *found;
    return make_error(Code::NotFound,
                      "neither runc nor crun is installed (looked in {}); install one, or set the plugin's "
                      "`runtime` to its path",
                      folders);
}

Status record_runtime(const std::string& runtime_path, const std::string& dir) {
    if (!runtime_path.ends_with("/crun")) return {};
    return write_file(join_path(dir, kCrunMarker), "");  // trusted path: driver state
}

Result<std::string> find_bundle_runtime(const std::string& setting, const std::string& dir,
                                        const std::string& folders) {
    if (!setting.empty()) return find_runtime(setting, folders);
    // trusted path: driver state
    return find_runtime(path_exists(join_path(dir, kCrunMarker)) ? "crun" : "runc", folders);
}

std::string runc_version(std::string_view version_output) {
    constexpr std::string_view kPrefix = "runc version ";
    const auto line = version_output.substr(0, version_output.find('\n'));
    return line.starts_with(kPrefix) ? std::string(trim(line.substr(kPrefix.size()))) : "";
}

sdk::ProcessSpec launch_spec(const std::string& runtime_path, const std::string& dir,
                             const sdk::TaskConfig& task, const std::string& group_path,
                             const cgroup::Limits& limits) {
    sdk::ProcessSpec spec;
    spec.task_id = task.id;
    spec.cgroup = group_path;
    spec.limits = limits;
    spec.oom_cgroups = {container_cgroup(group_path)};
    if (auto& limit = spec.limits.memory_limit_bytes; limit && *limit < runtime_memory_bytes()) {
        spec.memory_limit_cgroup = container_cgroup(group_path);
        spec.memory_limit_bytes = *limit;
        limit = runtime_memory_bytes();
    }
    // The runtime's threads need room beside the task's, also in the container's cgroup until the task runs.
    if (constexpr uint64_t kKernelPidsMax = 1 << 22; limits.pids_max) {
        const uint64_t wanted = *limits.pids_max;
        spec.limits.pids_max = std::max(wanted, std::min(wanted + 4 * kRuntimePids, kKernelPidsMax));
        if (wanted < kRuntimePids) {
            spec.memory_limit_cgroup = container_cgroup(group_path);
            spec.late_pids_max = wanted;
        }
    }
    // The runtime's own working directory: "/", where nothing can be in the way.
    spec.command = runtime_path;
    spec.pid_file = join_path(dir, "pid");
    spec.args = {"--root",       join_path(dir, "state"),
                 "--log",        join_path(dir, "log"),
                 "--log-format", "json",
                 "run",          "--detach",
                 "--bundle",     dir,
                 "--pid-file",   spec.pid_file};
    spec.args.push_back(container_id(task.id));
    spec.env = {std::string("PATH=") + kDefaultPath, kRuntimeThreads};
    spec.stdout_path = task.stdout_path;
    spec.stderr_path = task.stderr_path;
    return spec;
}

cgroup::Limits container_cgroup_limits(cgroup::Limits limits) {
    if (auto& memory = limits.memory_limit_bytes) memory = std::max(*memory, runtime_memory_bytes());
    if (auto& pids = limits.pids_max) pids = std::max(*pids, kRuntimePids);
    return limits;
}

Error explain_launch(Error error, const std::string& dir) {
    std::string told = last_error(join_path(dir, "log"));
    if (told.empty() && ends_with(error.message(), "exited with code 137"))
        told = "the runtime was killed; the task's memory limit may be too low";
    // crun's log lacks the errors that occur inside the container.
    if (told.empty() && ends_with(error.message(), "/crun exited with code 1"))
        told = error.message() + "; the task's stderr has the reason";
    return told.empty() ? error : Error(error.code(), "start container: " + told, error.retry());
}

Result<sdk::ExecProgram> runtime_exec(const std::string& runtime, const std::string& dir,
                                      const sdk::ProcessTask& task, const sdk::ExecRequest& request,
                                      CommandLookup lookup) {
    if (task.status().phase != sdk::ProcessPhase::Running)
        return make_error(Code::FailedPrecondition, "task {} is not running", task.id());
    if (request.command.empty()) return make_error(Code::InvalidArgument, "command: must not be empty");
    DROVER_CHECK(check_room_for_exec(task));
    // trusted path: driver state
    DROVER_TRY(const std::string config, read_file(join_path(dir, "config.json"), 8 << 20));
    const auto bundle = try_parse_json(config);
    if (!bundle.is_object() || !bundle.contains("process") || !bundle["process"].is_object())
        return make_error(Code::DataLoss, "{}/config.json: has no process", dir);
    const nlohmann::json& process = bundle["process"];
    std::string path = kDefaultPath, cwd = "/";
    bool has_term = false;
    if (process.contains("cwd") && process["cwd"].is_string()) cwd = process["cwd"];
    const auto args = strings_at(process, "args");
    const bool has_launcher = args.size() > 2 && args[0] == kWorkDirLauncher;
    if (has_launcher) cwd = args[2];
    for (const auto& entry : process.contains("env") ? process["env"] : nlohmann::json::array()) {
        const std::string text = entry.is_string() ? entry.get<std::string>() : "";
        if (starts_with(text, "PATH=")) path = text.substr(5);
        if (starts_with(text, "TERM=")) has_term = true;
    }
    // Looked for in the task's root, so that a wrong name is a clear error and no exit code.
    const std::vector<ViewEntry> view{{"/", fmt::format("/proc/{}/root", task.pid())}};
    const std::string& name = request.command.front();
    DROVER_TRY(auto command, find_exec_command(name, cwd, path, view, lookup));
    DROVER_TRY(std::string runtime_path, find_bundle_runtime(runtime, dir));
    sdk::ExecProgram program;
    program.command = runtime_path;
    program.network_namespace = fmt::format("/proc/{}/ns/net", task.pid());
    // On a full or read-only disk, a shell in the task is the way to free space or to save results.
    const bool lacks_room = is_disk_nearly_full(dir) || !can_create_file(dir);
    program.pid_file = join_path(lacks_room ? "/run" : dir, "drover-exec-" + short_id(new_uuid()));
    program.args = {"--root", join_path(dir, "state"), "exec", "--pid-file", program.pid_file};
    if (has_launcher) program.args.push_back("--cwd=" + cwd);
    if (request.tty) program.args.push_back("--tty");
    if (request.tty && !has_term) program.args.push_back("--env=TERM=xterm");
    program.args.push_back(container_id(task.id()));
    program.args.push_back(command);
    program.args.insert(program.args.end(), request.command.begin() + 1, request.command.end());
    program.env = {std::string("PATH=") + kDefaultPath, kRuntimeThreads};
    return program;
}

Status delete_container(const std::string& runtime, const std::string& dir, const std::string& task_id,
                        const std::string& group_path) {
    // Where the task's group is gone, so are its processes and the container's group, and with them its
    // mounts: all that the runtime's own delete would see to, which costs as much as half a start.
    auto group = cgroup::Cgroup::open(group_path);
    // trusted path: driver state
    const bool needs_delete = !group || group->exists() || path_exists(join_path(dir, kPoststopMarker));
    if (needs_delete && path_exists(join_path(dir, "state"))) {  // trusted path: driver state
        const auto runtime_path = find_bundle_runtime(runtime, dir);
        if (!runtime_path) {
            log::warn("runtime", "removing a container without its runtime",
                      {{"task", task_id}, {"error", runtime_path.error().message()}});
            return group ? remove_container_group(group_path) : Status();
        }
        // Takes the container's process, its cgroups in every hierarchy and its state. "Does not exist" is
        // fine too.
        DROVER_TRY(auto deleted, run_command({*runtime_path, "--root", join_path(dir, "state"), "delete",
                                              "--force", container_id(task_id)},
                                             {.timeout_ns = kRuntimeNs}));
        if (deleted.exit_code != 0)
            log::warn("runtime", "the runtime failed to delete a container",
                      {{"task", task_id}, {"output", trim(deleted.both())}});
    }
    return {};
}

Status remove_container_group(const std::string& group_path) {
    DROVER_TRY(auto group, cgroup::Cgroup::open(group_path));
    if (!group.exists()) return {};
    static_cast<void>(group.kill_tree(kExecEndsNs));  // remove() reports survivors
    return group.remove(kExecEndsNs);
}

Status remove_bundle(const std::string& dir) {
    // trusted path: the agent's scratch directory
    if (const auto scratch = writable_dir(dir); scratch != dir) DROVER_CHECK(remove_tree(scratch));
    // The runtime of an exec that was cut off ends with the container, and may write its pid file until then.
    Status removed = remove_tree(dir);  // trusted path: driver state
    for (const int64_t deadline = mono_now() + kExecEndsNs; !removed && mono_now() < deadline;
         ::usleep(10'000))
        removed = remove_tree(dir);  // trusted path: driver state
    return removed;
}

}  // namespace drover::drivers::oci
