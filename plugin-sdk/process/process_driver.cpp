// SPDX-License-Identifier: Apache-2.0
#include "drover/process_driver.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <thread>

#include "base/clock.h"
#include "base/directory.h"
#include "base/disk_usage.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "base/uuid.h"
#include "cgroup/delegation.h"
#include "drover/config.h"
#include "drover/signals.h"
#include "drover/users.h"
#include "plugin-sdk/process/guard.h"
#include "plugin-sdk/process/memory_dir.h"
#include "plugin-sdk/process/root_guard.h"
#include "plugin-sdk/process/signal_all.h"
#include "plugin-sdk/process/task_index.h"

namespace drover::sdk {
namespace {

constexpr int32_t kHandleVersion = 1;
constexpr int kStopSignalDefault = SIGINT;
// A launch that hangs keeps its place until launch_timeout_ns: hence not one for each core.
constexpr size_t kStartsPerCore = 4, kStartsMin = 16;
constexpr std::chrono::milliseconds kLookAgain(20);
constexpr int64_t kAwaitStartNs = 10 * kSecond;

// For people who look at a stored handle; recovery needs the task's id only.
struct HandleState {
    int64_t pid = 0;
    int64_t started_unix_ns = 0;
};
const Schema<HandleState>& handle_schema() {
    static const auto schema = Schema<HandleState>()
                                   .optional("pid", &HandleState::pid)
                                   .optional("started_unix_ns", &HandleState::started_unix_ns);
    return schema;
}

// Before anything is started, so that the error names the path.
Status check_output(const std::string& path, std::string_view which) {
    if (path.empty() || path_exists(path)) return {};  // trusted path: existence check only
    return make_error(Code::NotFound, "{}: \"{}\" does not exist", which, path);
}

// Of a command that the driver itself finds cannot be run, as of one that the kernel does not run.
Error command_error(Error error) {
    const Code code = error.code();
    if (code != Code::NotFound && code != Code::PermissionDenied && code != Code::InvalidArgument)
        return error;
    return Error(Code::Unknown, "failed to start command: " + error.message());
}

// Asked at each start, so it looks at one of the group's directories only: at that by which it is killed.
bool has_group(const std::string& path) {
    const auto group = cgroup::Cgroup::open(path);
    if (!group) return false;
    const std::string dir =
        group->version() == cgroup::Version::V1 ? group->freezer_dir() : group->unified_dir();
    return dir.empty() ? group->exists() : path_exists(dir);  // trusted path: cgroup
}

ExitResult with_oom_kills(ExitResult exit, const std::optional<cgroup::Cgroup>& group) {
    if (!group) return exit;
    exit.oom_kills = group->oom_kills();
    exit.node_out_of_memory = exit.oom_kills > 0 && !group->reached_memory_limit();
    return exit;
}

// With a lower score, a command that uses up the task's memory would outlive the task.
ExecProgram with_oom_score_of(const ProcessTask& task, ExecProgram program) {
    char score[16] = {};
    if (program.oom_score_adj == 0 &&
        sys::read_small_at(AT_FDCWD, fmt::format("/proc/{}/oom_score_adj", task.pid()).c_str(), score,
                           sizeof score) > 0)
        program.oom_score_adj = static_cast<int>(parse_uint(trim(score)).value_or(0));
    return program;
}

Status check_start_wanted() {
    if (!current_call().stop.stop_requested()) return {};
    return Error(Code::Cancelled, "the task was stopped before it started");
}

}  // namespace

struct ProcessDriver::Task {
    std::shared_ptr<ProcessTask> process;
    std::string name;
    RootGuard guard;
    UsageMeter usage = {};
};

void ProcessDriver::configure(const std::string& state_dir, const std::optional<AgentConfig>& agent) {
    std::lock_guard lock(mutex_);
    configured_state_dir_ = state_dir;
    core_mhz_ = core_speed_mhz(agent);
}

std::string ProcessDriver::state_dir() const {
    std::lock_guard lock(mutex_);
    if (!configured_state_dir_.empty()) return configured_state_dir_;
    if (!context().task_state_dir.empty()) return context().task_state_dir;
    return "/var/lib/drover-plugins/" + name();
}

std::string ProcessDriver::task_cgroup(const std::string& task_id) const {
    if (context().cgroup_parent.empty() || cgroup::mounted().version == cgroup::Version::None) return "";
    std::string group = context().cgroup_parent + "/" + task_dir_name(task_id);
    // Everybody can read /proc/<pid>/cgroup, and who knows the whole id of an allocation may enter its
    // directory. Tasks of earlier versions are where they are.
    constexpr size_t kUuidChars = 36, kShownChars = 8;
    if (!is_uuid(std::string_view(task_id).substr(0, kUuidChars))) return group;
    if (has_group(group)) return group;
    const std::string short_name = task_dir_name(task_id).erase(kShownChars, kUuidChars - kShownChars);
    for (const auto& parent : cgroup::current_and_former_parents(context().cgroup_parent))
        if (parent != context().cgroup_parent && has_group(join_path(parent, short_name)))
            return join_path(parent, short_name);
    return join_path(context().cgroup_parent, short_name);
}

cgroup::Limits cpuset_limits(const Resources& resources) {
    const auto& given = resources.linux_resources;
    cgroup::Limits limits;
    limits.cpuset_cpus = given.cpuset_cpus.empty() ? given.shared_cpus : given.cpuset_cpus;
    limits.cpuset_mems = given.cpuset_mems;
    return limits;
}

cgroup::Limits resource_limits(const Resources& resources) {
    cgroup::Limits limits = cpuset_limits(resources);
    if (resources.cpu_mhz > 0)
        limits.cpu_shares = static_cast<uint64_t>(std::clamp<int64_t>(resources.cpu_mhz, 2, 262'144));
    constexpr int64_t kMb = 1 << 20;
    if (resources.memory_max_mb < 0) {  // as much as there is
        if (resources.memory_mb > 0) limits.memory_soft_bytes = resources.memory_mb * kMb;
    } else if (int64_t hard_mb = std::max(resources.memory_mb, resources.memory_max_mb); hard_mb > 0) {
        limits.memory_limit_bytes = hard_mb * kMb;
        limits.memory_swap_bytes = 0;
        if (resources.memory_mb > 0 && resources.memory_mb < hard_mb)
            limits.memory_soft_bytes = resources.memory_mb * kMb;
    }
    return limits;
}

std::string secret_file(const TaskConfig& config, std::string_view name) {
    const auto alloc = Directory::open(config.alloc_dir + "/");
    if (!alloc) return "";
    const auto dir = alloc->subdir(config.name + "/private");
    // A task may have made one of its own.
    const bool ours = dir && dir->self().owner.uid == ::geteuid() && (dir->self().mode & 077) == 0;
    return ours ? join_path(dir->path(), name) : std::string();
}

std::string ProcessDriver::memory_dir(const std::string& task_id) const {
    return join_path(state_dir(), ".memory/" + task_dir_name(task_id));
}

Result<std::string> ProcessDriver::memory_file(const TaskConfig& config, std::string_view name) const {
    // The agent makes private/ only for tasks with secrets in their environment.
    if (secret_file(config, name).empty()) return std::string();
    const std::string dir = memory_dir(config.id);
    DROVER_CHECK(mount_memory_dir(dir));
    return join_path(dir, name);
}

Status ProcessDriver::remove_files(const std::string& task_id) {
    Status cleaned = guarded("cleanup()", task_id, [&] { return cleanup(task_id); });
    DROVER_CHECK(remove_memory_dir(memory_dir(task_id)));
    if (cleaned) TaskIndex(state_dir(), name(), context().task_state_dir).remove(task_id);
    return cleaned;
}

ProcessSpec ProcessDriver::process_spec(const TaskConfig& config) const {
    ProcessSpec spec;
    spec.task_id = config.id;
    for (const auto& [key, value] : config.env) spec.env.push_back(key + "=" + value);
    spec.work_dir = config.task_dir();
    spec.stdout_path = config.stdout_path;
    spec.stderr_path = config.stderr_path;
    spec.cgroup = task_cgroup(config.id);
    if (!spec.cgroup.empty()) spec.limits = resource_limits(config.resources);
    if (config.network_isolation && config.network_isolation->mode == NetworkMode::Group)
        spec.network_namespace = config.network_isolation->path;
    return spec;
}

Result<ProcessHost*> ProcessDriver::host() {
    std::string dir = state_dir();
    std::lock_guard lock(mutex_);
    if (!host_) {
        DROVER_TRY(host_, ProcessHost::open(
                              {.state_dir = dir, .cgroup_parent = context().cgroup_parent, .shim_path = ""}));
    }
    return host_.get();
}

Result<std::string> ProcessDriver::shim_path() {
    DROVER_TRY(const ProcessHost* host, this->host());
    return host->shim_path();
}

Result<std::shared_ptr<ProcessDriver::Task>> ProcessDriver::find(const std::string& task_id) {
    std::lock_guard lock(mutex_);
    auto it = tasks_.find(task_id);
    if (it == tasks_.end()) return task_not_found(task_id);
    return it->second;
}

Result<std::shared_ptr<ProcessTask>> ProcessDriver::process_task(const std::string& task_id) {
    DROVER_TRY(const auto task, find(task_id));
    return task->process;
}

Result<StartedTask> ProcessDriver::adopt(const TaskConfig& config,
                                              std::shared_ptr<ProcessTask> process) {
    HandleState state{.pid = process->pid(), .started_unix_ns = process->started_ns()};
    StartedTask started;
    started.handle = {.version = kHandleVersion,
                      .config = config,
                      .state = TaskState::Running,
                      .driver_state = handle_schema().encode(state)};
    auto task = std::make_shared<Task>(Task{std::move(process), config.name, {config, ::geteuid()}});
    std::lock_guard lock(mutex_);
    tasks_.insert_or_assign(config.id, std::move(task));
    return started;
}

Result<StartedTask> ProcessDriver::start_task(const TaskConfig& config) {
    {
        std::lock_guard lock(mutex_);
        if (tasks_.contains(config.id) || !starting_.insert(config.id).second)
            return make_error(Code::AlreadyExists, "task {} already exists", config.id);
    }
    auto started = guarded("StartTask", config.id, [&] { return start(config); });
    std::lock_guard lock(mutex_);
    starting_.erase(config.id);
    start_over_.notify_all();
    return started;
}

Result<ProcessSpec> ProcessDriver::complete_spec(const TaskConfig& config) {
    DROVER_CHECK(check_start_wanted());
    DROVER_TRY(ProcessSpec spec, prepare(config));
    if (!spec.user && spec.pid_file.empty() && !config.user.empty()) {
        DROVER_TRY(spec.user, task_user(config));
    }
    DROVER_CHECK(RootGuard(config, ::geteuid()).check_start(spec));
    if (const auto score = config.resources.linux_resources.oom_score_adj; score > 0 && !spec.oom_score_adj)
        spec.oom_score_adj = static_cast<int>(score);
    if (spec.words_file.empty()) {
        DROVER_TRY(spec.words_file, memory_file(config, "words"));
    }
    DROVER_CHECK(check_start_wanted());
    return spec;
}

Result<StartedTask> ProcessDriver::start(const TaskConfig& config) {
    DROVER_CHECK(check_output(config.stdout_path, "stdout"));
    DROVER_CHECK(check_output(config.stderr_path, "stderr"));
    DROVER_TRY(ProcessHost * host, this->host());
    TaskIndex(state_dir(), name(), context().task_state_dir).add(config.id);
    auto prepared = guarded("prepare()", config.id, [&] { return complete_spec(config); });
    if (!prepared) {
        if (Status cleaned = remove_files(config.id); !cleaned)
            log::warn(name(), "cannot clean up", {{"task", config.id}, {"error", cleaned.error().message()}});
        return std::move(prepared).error();
    }
    auto process = host->start(*prepared);
    // A host whose plugin died during StartTask asks its successor again: what the first one started is the answer.
    if (!process && process.error().code() == Code::AlreadyExists) {
        process = host->recover(config.id);
        // What failed to start there has failed, and goes; what has ended since then has ended well or badly.
        if (process && (*process)->status().phase == ProcessPhase::StartFailed) {
            Error failed(Code::Internal, (*process)->status().message);
            DROVER_CHECK((*process)->destroy(true));
            process = std::move(failed);
        }
    }
    if (!process) {
        Error error = std::move(process).error();
        Status explained = guarded("explain()", config.id, [&]() -> Status {
            error = explain(error, config.id);
            return {};
        });
        if (!explained) error = std::move(explained).error().context(error.message());
        if (Status cleaned = remove_files(config.id); !cleaned)
            log::warn(name(), "cannot clean up", {{"task", config.id}, {"error", cleaned.error().message()}});
        return error;
    }
    return adopt(config, std::move(*process));
}

size_t ProcessDriver::starts_at_once() const {
    return std::max(kStartsMin, kStartsPerCore * std::max(1u, std::thread::hardware_concurrency()));
}

Status ProcessDriver::recover_task(const TaskHandle& handle) {
    {
        // Of a start under way the host that asked for it has died, and the next one wants to know what comes of it.
        std::unique_lock lock(mutex_);
        start_over_.wait(lock, [&] { return !starting_.contains(handle.config.id); });
    }
    if (find(handle.config.id)) return {};
    if (!handle.driver_state.empty() && handle.version != kHandleVersion) {
        return make_error(Code::InvalidArgument, "handle version: expected {}, found {}", kHandleVersion,
                          handle.version);
    }
    DROVER_TRY(ProcessHost * host, this->host());
    auto process = host->recover(handle.config.id);
    if (!process) {
        if (process.error().code() == Code::NotFound) return task_not_found(handle.config.id);
        return std::move(process).error().context("recover task " + handle.config.id);
    }
    log::info(name(), "task recovered", {{"task", handle.config.id}, {"pid", (*process)->pid()}});
    TaskIndex(state_dir(), name(), context().task_state_dir).add(handle.config.id);
    DROVER_TRY(auto adopted, adopt(handle.config, std::move(*process)));
    (void)adopted;
    return {};
}

Status ProcessDriver::wait_task(const std::string& task_id, ExitCallback done) {
    DROVER_TRY(auto task, find(task_id));
    task->process->on_exit(
        [done = std::move(done), group = task->process->group()](const ProcessStatus& status) {
            done(with_oom_kills(exit_result(status), group));
        });
    return {};
}

Status ProcessDriver::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    auto task = find(task_id);
    if (!task) return {};
    int number = kStopSignalDefault;
    if (!signal.empty()) {
        DROVER_TRY(number, parse_signal(signal));
    }
    ProcessTask& process = *(*task)->process;
    if (number == 0 || number == SIGKILL || process.status().ended()) return process.stop(number, timeout_ns);

    const int64_t began = mono_now();
    const Status delivered = deliver_stop_signal(process, number);
    if (!delivered && delivered.error().code() == Code::Unimplemented)
        return process.stop(number, timeout_ns);
    if (!delivered && !process.status().ended())
        log::warn(name(), "cannot deliver the stop signal; the task is killed after its timeout",
                  {{"task", task_id}, {"error", delivered.error().message()}});
    // A shim keeps a deadline only with a signal, and SIGCONT does nothing to a runtime that runs.
    return process.stop(SIGCONT, timeout_ns - (mono_now() - began));
}

// A stop is repeated after a crash, and many programs take a second signal as a demand to exit at once.
Status ProcessDriver::deliver_stop_signal(const ProcessTask& task, int number) {
    const std::string marker = join_path(task.dir(), fmt::format("stop-signal-{}", number));
    if (path_exists(marker)) return {};  // trusted path: driver state
    DROVER_CHECK(guarded("deliver_signal()", task.id(),
                         [&] { return deliver_signal(task, number, SignalTarget::Main); }));
    // On a full disk, the worst outcome is a second signal.
    static_cast<void>(write_file(marker, ""));  // trusted path: driver state
    return {};
}

Status ProcessDriver::deliver_signal(const ProcessTask& /*task*/, int /*number*/, SignalTarget /*target*/) {
    return Error(Code::Unimplemented, "the supervised process receives the task's signals");
}

Status ProcessDriver::destroy_task(const std::string& task_id, Force force) {
    std::shared_ptr<ProcessTask> process;
    if (auto known = find(task_id)) {
        process = (*known)->process;
    } else {
        DROVER_TRY(ProcessHost * host, this->host());
        const int64_t deadline = mono_now() + kAwaitStartNs;
        for (bool starting = true; starting && !process;) {
            std::unique_lock lock(mutex_);
            starting = starting_.contains(task_id);
            lock.unlock();
            auto found = host->recover(task_id, ProcessHost::InLaunch::Return);
            if (found) {
                process = *found;
            } else if (found.error().code() != Code::NotFound) {
                return std::move(found).error().context("destroy task " + task_id);
            } else if (starting) {  // it is being prepared, and has no task directory yet
                if (mono_now() > deadline)
                    return recoverable_error(
                        "its start is blocked, perhaps by a file system that does not respond");
                lock.lock();
                start_over_.wait_for(lock, kLookAgain, [&] { return !starting_.contains(task_id); });
            }
        }
    }
    if (process) DROVER_CHECK(process->destroy(force == Force::Yes));
    {
        std::unique_lock lock(mutex_);
        start_over_.wait(lock, [&] { return !starting_.contains(task_id); });  // as soon as it sees the end of its task
        tasks_.erase(task_id);
    }
    return remove_files(task_id);
}

Result<std::vector<std::string>> ProcessDriver::stored_task_ids() {
    DROVER_TRY(const auto indexed, TaskIndex(state_dir(), name(), context().task_state_dir).list());
    std::set<std::string> ids(indexed.begin(), indexed.end());
    const std::lock_guard lock(mutex_);
    ids.insert(starting_.begin(), starting_.end());
    for (const auto& [id, task] : tasks_) ids.insert(id);
    return std::vector(ids.begin(), ids.end());
}

Result<TaskStatus> ProcessDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(auto task, find(task_id));
    ProcessStatus status = task->process->status();
    StringMap attributes = {{"pid", std::to_string(status.pid)}};
    if (status.shim_terminated) attributes["shim_terminated"] = "true";
    return TaskStatus{.id = task_id,
                      .name = task->name,
                      .state = status.ended() ? TaskState::Exited : TaskState::Running,
                      .started_unix_ns = status.started_ns,
                      .completed_unix_ns = status.finished_ns,
                      .exit = with_oom_kills(exit_result(status), task->process->group()),
                      .attributes = std::move(attributes),
                      .network = {}};
}

Result<TaskStats> ProcessDriver::task_stats(const std::string& task_id) {
    DROVER_TRY(auto task, find(task_id));
    DROVER_TRY(cgroup::Stats now, task->process->stats());
    std::lock_guard lock(mutex_);
    return task->usage.measure(now, task->process->started_ns(), core_mhz_);
}

Result<uint64_t> ProcessDriver::task_disk_usage(const std::string& task_id) {
    DROVER_TRY(auto task, find(task_id));
    return deleted_file_usage(task->process->procs().value_or(std::vector<pid_t>())).bytes;
}

Result<TaskStorage> ProcessDriver::task_storage(const std::string& task_id) {
    DROVER_TRY(auto task, find(task_id));
    DROVER_TRY(const uint64_t bytes, task_disk_usage(task_id));  // a subclass may add to it
    return TaskStorage{bytes,
                       deleted_file_usage(task->process->procs().value_or(std::vector<pid_t>())).inodes};
}

Status ProcessDriver::signal_task(const std::string& task_id, const std::string& signal) {
    DROVER_TRY(auto task, find(task_id));
    std::string_view name = signal;
    const bool to_all = take_all_processes_prefix(name);
    DROVER_TRY(int number, parse_signal(name));
    auto& process = *task->process;
    if (process.status().ended()) return process.signal(number);
    if (number != SIGKILL) {
        Status delivered = deliver_signal(process, number, to_all ? SignalTarget::All : SignalTarget::Main);
        if (delivered || delivered.error().code() != Code::Unimplemented) return delivered;
    }
    if (!to_all) return process.signal(number);
    if (process.group()) return signal_cgroup(*process.group(), number);
    // Without a cgroup, the task's processes are its process group.
    return process.pid() > 1 && ::kill(-process.pid(), number) == 0 ? Status() : process.signal(number);
}

Status ProcessDriver::confine_task(const std::string& task_id, const std::string& shared_cpus) {
    DROVER_TRY(auto task, find(task_id));
    auto group = task->process->group();
    const bool ours = group && group->dir("cpuset").ends_with(
                                   "/" + task_cgroup(task_id));  // and not one that the job chose
    return ours ? group->confine(shared_cpus) : Status();
}

Result<ExecProgram> ProcessDriver::exec_program(const ProcessTask&, const ExecRequest&) {
    return make_error(Code::Unimplemented, "driver does not support exec");
}

Result<ExecOutput> ProcessDriver::exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                                 int64_t timeout_ns) {
    DROVER_TRY(auto task, find(task_id));
    const ExecRequest request{.command = command, .tty = false};
    auto program = exec_program(*task->process, request);
    if (!program) return command_error(std::move(program).error());
    DROVER_CHECK(task->guard.check_exec(*program, request));
    return run_exec_captured(with_oom_score_of(*task->process, std::move(*program)), timeout_ns);
}

Result<ExitResult> ProcessDriver::exec_task_streaming(const std::string& task_id,
                                                           const ExecRequest& request, ExecStream& stream) {
    DROVER_TRY(auto task, find(task_id));
    auto program = exec_program(*task->process, request);
    if (!program) return command_error(std::move(program).error());
    DROVER_CHECK(task->guard.check_exec(*program, request));
    return run_exec(with_oom_score_of(*task->process, std::move(*program)), request, stream);
}

}  // namespace drover::sdk
