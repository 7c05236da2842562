// SPDX-License-Identifier: Apache-2.0
// Finds the processes, FIFOs and cgroups that Nomad left for a task. Nomad stores bare PIDs, which may have
// been reused, so each process has to be confirmed in another way.
#include "adopt/cgroups.h"
#include "adopt/logs.h"
#include "adopt/process.h"
#include "agent/task/adopted.h"
#include "base/directory.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "drover/process_task.h"
#include "migrate/node/convert.h"

namespace drover::migrate {
namespace {

std::string proc_text(pid_t pid, const char* file) {
    return read_file(fmt::format("/proc/{}/{}", pid, file)).value_or(std::string());
}

// Asks the kernel instead of connecting, because old files in /tmp get deleted.
bool listens_on(pid_t pid, const std::string& socket) {
    const auto table = proc_text(pid, "net/unix"), dir = fmt::format("/proc/{}/fd", pid);
    for (const auto& fd : list_dir(dir).value_or(std::vector<std::string>())) {
        struct stat file {};
        if (::stat(join_path(dir, fd).c_str(), &file) == 0 && S_ISSOCK(file.st_mode) &&
            table.find(fmt::format(" {} {}\n", file.st_ino, socket)) != std::string::npos)
            return true;
    }
    return false;
}

// Finds an executor or logger by its reattach configuration.
ProcessRef find_nomad_process(const Record& reattach) {
    auto process = identify_process(static_cast<pid_t>(int_member(reattach, "Pid")));
    process.set_socket(string_member(reattach, "Addr"));
    return listens_on(process.pid(), process.socket()) ? process : ProcessRef();
}

bool is_task_process(pid_t pid, const AdoptedTask& task, const std::string& alloc_id) {
    if (task.executor().pid() != 0) return sys::read_proc_stat(pid).parent == task.executor().pid();
    if (!task.cgroups().empty() && std::ranges::count(cgroup_members(task.cgroups(0)), pid) > 0) return true;
    const auto env = split(proc_text(pid, "environ"), '\0');
    return std::ranges::count(env, "NOMAD_ALLOC_ID=" + alloc_id) > 0 &&
           std::ranges::count(env, "NOMAD_TASK_NAME=" + task.name()) > 0;
}

void find_logmon(const NomadTask& from, AdoptedTask& out) {
    const auto& data = member(member(member(from.local, "Hooks"), "logmon"), "Data");
    *out.mutable_logmon() = find_nomad_process(try_parse_json(string_member(data, "reattach_config")));
    const auto dir = Directory::open(out.alloc_dir());
    if (!dir) return;
    for (const char* stream : {"stdout", "stderr"}) {
        const auto entry = dir->find(nomad_fifo_path(out.name(), stream));
        if (!entry || !S_ISFIFO(entry->mode)) continue;
        auto& fifo = *out.add_fifos();
        fifo.set_stream(stream);
        fifo.set_inode(entry->inode);
    }
}

Status find_container(const Record& state, AdoptedTask& out) {
    const auto& id = string_member(state, "ContainerID");
    if (id.size() != 64 || id.find_first_not_of("0123456789abcdef") != std::string::npos)
        return Error(Code::DataLoss, "Nomad's driver handle has no container ID");
    out.set_container_id(id);
    *out.mutable_docker_logger() = find_nomad_process(member(state, "ReattachConfig"));
    return {};
}

Status find_executor(const NomadAlloc& alloc, const model::Task& task, const Record& state,
                     AdoptedTask& out) {
    const auto& from = alloc.tasks.at(task.name());
    const auto pid = static_cast<pid_t>(int_member(state, "Pid"));
    if (pid <= 1) return Error(Code::DataLoss, "Nomad's driver handle has no PID");
    *out.mutable_executor() = find_nomad_process(member(state, "ReattachConfig"));
    if (const auto process = identify_process(pid); is_task_process(pid, out, alloc.alloc.id()))
        *out.mutable_process() = process;
    out.set_started_at_ns(from.state.started_at());
    const bool isolated = task.driver() != "raw_exec";
    out.set_user(string_member(from.config(), "User"));
    if (isolated && out.user().empty()) out.set_user("nobody");
    out.set_work_dir(isolated ? "/" : join_path(out.alloc_dir(), task.name()));
    if (const auto given = task.config().fields().find("work_dir"); given != task.config().fields().end()) {
        auto path = given->second.string_value();
        for (const auto& [name, value] : string_map(member(from.config(), "Env")))
            path = replace_all(path, "${" + name + "}", value);
        if (path.starts_with('/') && path.find("${") == std::string::npos) out.set_work_dir(path);
    }
    return {};
}

// A driver built with drover's SDK has a different default state directory under Nomad. It would not find
// the task, which would then run twice.
Status check_plugin_state_dir(const NodeContext& node, const client::TaskRecord& record) {
    const auto dir = "/var/lib/drover-plugins/" + record.handle().driver();
    const auto name = sdk::task_dir_name(record.task_id());
    if (!path_exists(join_path(dir, name)) && !path_exists(join_path(dir + "/tasks", name))) return {};
    for (const auto& plugin : node.config.plugin())
        for (const auto& [key, value] : plugin.config().fields())
            if (value.string_value() == dir) return {};
    return make_error(Code::FailedPrecondition,
                      "its driver would not find it; set state_dir = {:?} in the plugin's config block", dir);
}

}  // namespace

Status convert_processes(const NodeContext& node, const NomadAlloc& alloc, const model::Task& task,
                         client::TaskRecord& out) {
    AdoptedTask adopted;
    adopted.set_alloc_dir(join_path(node.config.client().alloc_dir(), alloc.alloc.id()));
    adopted.set_name(task.name());
    find_logmon(alloc.tasks.at(task.name()), adopted);
    for (const auto& path : nomad_task_cgroups(cgroup::mounted().version, alloc.alloc.id(), task.name(),
                                               task.resources().cores() > 0))
        if (::geteuid() == 0 && cgroup::Cgroup::open(path)) adopted.add_cgroups(path);

    const auto& driver = out.handle().driver();  // empty unless the task is running
    if (driver == "qemu") return Error(Code::Unimplemented, "qemu tasks cannot be adopted");
    if (driver == "raw_exec" || driver == "exec" || driver == "java" || driver == "docker") {
        if (out.handle().version() != 1)
            return make_error(Code::Unimplemented, "Nomad's driver handle has version {}, expected 1",
                              out.handle().version());
        DROVER_TRY(const auto state, decode_msgpack(out.handle().driver_state()));
        DROVER_CHECK(driver == "docker" ? find_container(state, adopted)
                                        : find_executor(alloc, task, state, adopted));
        out.mutable_handle()->set_version(kAdoptedHandleVersion);
        out.mutable_handle()->set_driver_state(adopted.SerializeAsString());
    } else if (!driver.empty()) {
        DROVER_CHECK(check_plugin_state_dir(node, out));
    }
    (*out.mutable_hooks())[agent::kNomadLeftovers] = adopted.SerializeAsString();
    return {};
}

}  // namespace drover::migrate
